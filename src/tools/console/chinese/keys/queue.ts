// The descriptions of the keys of queues in Chinese, by their English text. Part of keys.ts.

export const QUEUE_KEYS: Readonly<Record<string, string>> = {
  'Bytes that may wait: on disk with persistence, otherwise in memory. 0 = as much as its share allows.':
    '可排队的字节数：启用持久化时在磁盘上，否则在内存中。0 = 以其份额为限。',
  'Messages that may wait. 0 = no limit.': '可排队的消息数。0 = 不限。',
  'A message that has waited this long is dropped. 0 = no limit.': '排队达到此时长的消息将被丢弃。0 = 不限。',
  'When the queue is full: drop the oldest message, drop the new one, or make publishers of QoS 1 and 2 wait.':
    '队列已满时：丢弃最旧的消息、丢弃新消息，或让 QoS 1 和 2 的发布者等待。',
  'How many dead letters are kept. Absent = as many as fit its share of the store; in memory 1000.':
    '保留多少条死信。不设置 = 以它在存储中的份额为限；在内存中为 1000。',
  'While messages have to wait, keep only the newest of each topic. They stay in memory, and are acknowledged without being stored.':
    '消息需要等待时，每个主题只保留最新的一条。这些消息只留在内存中，不写入存储即被确认。',
  'Waiting messages of a higher priority, 0 to 9, are sent first and dropped last.':
    '优先级（0 到 9）较高的等待消息先发送、最后丢弃。',
};
