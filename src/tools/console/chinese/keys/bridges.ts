// The descriptions of configuration keys in Chinese, by the English ones: bridges and rules.
// Data, part of keys.ts. A test finds what is missing.

export const BRIDGE_KEYS: Readonly<Record<string, string>> = {
  "Which behaviour to follow where they differ: NanoMQ's documentation, or one of its releases.":
    '行为不同时遵循哪一个：NanoMQ 的文档，或其某个版本。',
  'Whether the bridge runs. Absent = off (on if compat names a release).':
    '桥接是否运行。未设置 = 停用（compat 指定了某个版本时：启用）。',
  'Defaults that suit a known peer: URL, mode, frame, trace, overflow, spool and qos.':
    '适合已知对端的默认值：URL、mode、frame、trace、overflow、spool 和 qos。',
  'listen: wait for peers. dial: connect to a peer and keep retrying.': 'listen：等待对端。dial：连接对端并不断重试。',
  'Client id used for permissions and loop detection. Absent = a random one.':
    '用于权限和循环检测的客户端 ID。未设置 = 随机。',
  'SP implementation: native, or the C library of the package nanomsg.': 'SP 实现：native，或 nanomsg 包的 C 库。',
  'Largest frame accepted; a peer that announces a larger one is disconnected. 0 = no limit.':
    '接受的最大帧；声明更大帧的对端会被断开。0 = 不限。',
  'Longest delay between two attempts to connect or listen.': '两次连接或监听尝试之间的最长延迟。',
  'Number of peers that the bridge expects. With fewer for 30 s, the gateway is degraded.':
    '桥接预期的对端数量。少于此数达 30 秒时，网关进入降级状态。',
  'Permissions of ipc sockets, octal.': 'ipc 套接字的权限，八进制。',
  'Group of ipc sockets, a name or number. Its members may connect, unless ipc_mode says otherwise.':
    'ipc 套接字的组，名称或编号。除非 ipc_mode 另有规定，组内成员都可以连接。',
  'Trusted certificate authorities, PEM: a file, a folder prepared with `openssl rehash`, or the PEM text itself. Absent = those of the system.':
    '受信任的 CA，PEM：文件、用 `openssl rehash` 准备的文件夹，或 PEM 文本本身。未设置 = 系统的 CA。',
  'Client certificate, PEM: a file, or the text itself.': '客户端证书，PEM：文件，或文本本身。',
  'Private key of the client certificate, PEM: a file, or the text itself, which is then shown as "***".':
    '客户端证书的私钥，PEM：文件，或文本本身（显示为 "***"）。',
  'Verify the certificate and name of the server.': '验证服务器的证书和名称。',
  "NanoMQ's name for servername.": 'servername 在 NanoMQ 中的名称。',
  'Server name to request (SNI) and to verify. Absent = the host of the address.':
    '请求（SNI）并验证的服务器名。未设置 = 地址中的主机名。',
  'With verify: whether the certificate must match that name. false = any certificate from a trusted authority is accepted.':
    '与 verify 一起使用：证书是否必须与该名称匹配。false = 接受受信任机构签发的任何证书。',
  'URLs on which the publisher socket listens or which it dials: one or several.':
    '发布套接字监听或连接的 URL：一个或多个。',
  'Maximum size of the send queue of one peer, in bytes.': '一个对端发送队列的最大字节数。',
  'When the queue of a peer is full: drop messages for that peer, or slow down publishers of QoS 1 and 2.':
    '对端队列已满时：丢弃给该对端的消息，或放慢 QoS 1 和 2 的发布者。',
  'Bytes of frames kept while no peer is connected, except for rules with qos 0; with persistence also across restarts. 0 = none.':
    '没有对端连接时保留的帧的字节数，qos 为 0 的规则除外；启用持久化后重启也保留。0 = 不保留。',
  'MQTT topic filter of the messages to send.': '要发送的消息的 MQTT 主题过滤器。',
  'Topic at the start of the frame; may contain {topic}, {1} and {time}. Empty = the topic of the message.':
    '帧开头的主题；可包含 {topic}、{1} 和 {time}。空 = 消息的主题。',
  'Topic at the start of the frame; may contain {topic}, {1}, {time} and {job_id}. Empty = the topic of the message.':
    '帧开头的主题；可包含 {topic}、{1}、{time} 和 {job_id}。空 = 消息的主题。',
  'Whether the JSON also has the time of arrival and the MQTT 5 properties of the message.':
    'JSON 是否还包含消息的到达时间和 MQTT 5 属性。',
  'Whether the members qos, retain, time and properties of the JSON apply, and topic if the frame has none.':
    'JSON 的成员 qos、retain、time 和 properties 是否生效；帧不含主题时，成员 topic 也生效。',
  'Separator between topic and payload, any UTF-8 text; empty = "/". Write a NUL as \\u0000.':
    '主题与消息内容之间的分隔符，任意 UTF-8 文本；空 = "/"。NUL 写作 \\u0000。',
  'Highest QoS used by the rule. Above 0, the publisher is acknowledged only once the frame is queued for every peer. Absent = as published if the bridge has a spool. Without one, no publisher waits for a peer, and a push or pair with a store keeps each message of QoS 1 and 2 until the process has read it.':
    '规则使用的最高 QoS。大于 0 时，帧进入每个对端的队列后才确认发布者。未设置 = 桥接有暂存区时与发布时相同。没有暂存区时，发布者不等待对端，有存储的 push 或 pair 会保留每条 QoS 1 和 2 消息，直到进程读取了它。',
  'any: also publishes with RETAIN. live: only publishes without RETAIN. retained: as any, and the stored messages to each new peer (push: to the first).':
    'any：也包括带 RETAIN 的发布。live：仅不带 RETAIN 的发布。retained：同 any，且把已保存的保留消息发给每个新对端（push：第一个对端）。',
  'Origin of the messages. mqtt: excludes messages from other bridges.': '消息的来源。mqtt：不包括来自其他桥接的消息。',
  'Encoding of the payload. raw: unchanged. base64: as Base64 text. json: an object with topic, qos, retain and payload.':
    '消息内容的编码。raw：不变。base64：Base64 文本。json：包含 topic、qos、retain 和 payload 的对象。',
  'Content of a frame. topic: topic, delimiter and payload. payload: only the payload, as eKuiper and Neuron use it. tag: the bytes of `tag`, then the payload.':
    '帧的内容。topic：主题、分隔符和消息内容。payload：仅消息内容，eKuiper 和 Neuron 使用这种形式。tag：`tag` 的字节，随后是消息内容。',
  'The bytes that a frame begins with: text such as "TEMP", or hexadecimal bytes such as "0x01ff".':
    '帧开头的字节：文本（如 "TEMP"）或十六进制字节（如 "0x01ff"）。',
  'Whether the tag stays at the start of the payload.': '标签是否保留在消息内容的开头。',
  'Trace header (26 bytes) in front of the payload: strip = remove, keep = leave as it is, add = insert one with the ids of the User Property traceparent, or with new ids.':
    '消息内容之前的跟踪头（26 字节）：strip = 去除，keep = 保持不变，add = 插入一个，ID 取自 User Property traceparent，没有则新建。',
  'Maximum rate of the rule, messages per second; further ones are dropped and counted. 0 = no limit.':
    '规则的最大速率，每秒消息数；超出的被丢弃并计数。0 = 不限。',
  'URLs on which the subscriber socket listens or which it dials: one or several.':
    '订阅套接字监听或连接的 URL：一个或多个。',
  'Required start of a frame.': '帧必须具有的开头。',
  'MQTT topic to publish to; may contain {topic}, {suffix} and {json:field}. Empty = the topic found in the frame.':
    '要发布到的 MQTT 主题；可包含 {topic}、{suffix} 和 {json:field}。空 = 帧中的主题。',
  'QoS of the publish.': '发布的 QoS。',
  'Whether the publish is retained.': '发布是否保留。',
  'What may follow remote_topic before the delimiter. prefix: anything. level: further topic levels only. exact: nothing.':
    'remote_topic 之后、分隔符之前允许的内容。prefix：任意。level：仅更多主题层级。exact：无。',
  'Encoding of the payload. raw: unchanged. base64: is decoded. json: the member payload of an object.':
    '消息内容的编码。raw：不变。base64：解码。json：对象的成员 payload。',
  'Trace header (26 bytes) in front of the payload: strip = remove, keep = leave as it is, add = insert one where there is none. A header removed by strip becomes the User Property traceparent.':
    '消息内容之前的跟踪头（26 字节）：strip = 去除，keep = 保持不变，add = 没有时插入。strip 去除的头成为 User Property traceparent。',
  'Topic used when a {json:} field of local_topic is missing. Empty = the frame is dropped and counted.':
    'local_topic 的 {json:} 字段缺失时使用的主题。空 = 丢弃该帧并计数。',
  'URLs on which the push socket listens or which it dials: one or several.':
    'push 套接字监听或连接的 URL：一个或多个。',
  'URLs on which the pull socket listens or which it dials: one or several.':
    'pull 套接字监听或连接的 URL：一个或多个。',
  'URLs on which the pair socket listens or which it dials: one or several.':
    'pair 套接字监听或连接的 URL：一个或多个。',
  'SP protocol; the peer must use the same.': 'SP 协议；对端必须使用相同的协议。',
  'URLs on which the req socket listens or which it dials: one or several.': 'req 套接字监听或连接的 URL：一个或多个。',
  'Maximum size of the requests awaiting a reply, in bytes.': '等待应答的请求的最大字节数。',
  'MQTT topic filter of the requests.': '请求的 MQTT 主题过滤器。',
  'Content of a frame. payload: only the payload. topic: topic, delimiter and payload. tag: the bytes of `tag`, then the payload.':
    '帧的内容。payload：仅消息内容。topic：主题、分隔符和消息内容。tag：`tag` 的字节，随后是消息内容。',
  'With frame = topic: topic at the start of the frame; empty = the topic of the message.':
    'frame = topic 时帧开头的主题；空 = 消息的主题。',
  'Time allowed for the reply; after that, the requester gets an error.': '应答允许的时间；超时后请求者得到错误。',
  'Topic for replies to requests without Response Topic; {1} is the level matched by the first wildcard. Empty = such requests are dropped.':
    '没有 Response Topic 的请求的应答主题；{1} 为第一个通配符匹配的层级。空 = 丢弃这样的请求。',
  'Topic filter that the Response Topic of a request must match; other requests are dropped. If unset, the rights of the requester decide.':
    '请求的 Response Topic 必须匹配的主题过滤器；其他请求将被丢弃。未设置时，由请求者的权限决定。',
  'QoS of the reply.': '应答的 QoS。',
  'URLs on which the rep socket listens or which it dials: one or several.': 'rep 套接字监听或连接的 URL：一个或多个。',
  'Topics that requests may read or publish to.': '请求可以读取或发布的主题。',
  'Messages per second at which a new subscriber gets the spool and retained messages. 0 = no limit. Absent = 1000, or as many as it takes to send the spool in a minute.':
    '向新订阅者发送 spool 和保留消息的速率，每秒条数。0 = 不限。未设置 = 1000，或一分钟内发完 spool 所需的速率。',
  'Topic for replies that are not empty; {topic} is the topic of the message, {1} the level matched by the first wildcard. Empty = replies only acknowledge.':
    '非空应答的主题；{topic} 是消息的主题，{1} 是第一个通配符匹配的层级。空 = 应答仅用于确认。',
  'QoS of the result. At 2, a subscriber can get it exactly once.': '结果的 QoS。为 2 时，订阅者可以恰好收到一次。',
  'Whether the result is retained.': '结果是否保留。',
  'Send an unanswered request of `requests` again after this time. 0 = only if its peer disconnects.':
    '`requests` 的请求在此时间后仍无应答则重发。0 = 仅在其对端断开时重发。',
  'Requests that one peer may have open; further ones wait. Absent = 16 for work, no limit for requests.':
    '一个对端可以同时持有的未决请求数，其余等待。未设置 = work 为 16，requests 不限。',
  'topic: the messages of one topic are worked on one at a time, in order.': 'topic：同一主题的消息逐条按顺序处理。',
  'topic: each topic stays with one worker while the workers are the same. Implies order = topic.':
    'topic：只要工作进程不变，每个主题始终由同一个工作进程处理。隐含 order = topic。',
  'Time that a peer may take for one message before it is given to another. 0 = no limit.':
    '对端处理一条消息允许的时间，超过后转给其他对端。0 = 不限。',
  'A reply that begins with this is no result: the message is offered again after a pause. Empty = none.':
    '以此开头的应答不是结果：消息在暂停之后再次发出。空 = 不使用。',
  'A reply that begins with this is no result, and its rest is the reason: the message becomes a dead letter. If all messages fail, the queue pauses. Empty = none.':
    '以此开头的应答不是结果，其余部分是原因：消息成为死信。如果所有消息都失败，队列会暂停。空 = 不使用。',
  'Crashes or timeouts of peers over one message until it becomes a dead letter. 0 = no limit.':
    '一条消息导致对端多少次崩溃或超时后成为死信。0 = 不限。',
  'Whether requests may publish.': '请求是否可以发布。',
  'Whether the bridge runs.': '桥接是否运行。',
  'Remote broker: mqtt-tcp://host:port or tls+mqtt-tcp://host:port.':
    '远端代理：mqtt-tcp://host:port 或 tls+mqtt-tcp://host:port。',
  'MQTT version: 3, 4 (3.1.1) or 5. Absent = 5, or 4 if the remote broker does not take 5.':
    'MQTT 版本：3、4（3.1.1）或 5。未设置 = 5；远程代理不接受 5 时为 4。',
  'Client id at the remote broker. Absent = a random one.': '在远端代理的客户端 ID。未设置 = 随机。',
  'Username at the remote broker.': '在远端代理的用户名。',
  'Password at the remote broker.': '在远端代理的密码。',
  'Keep alive. 0 = none.': '保活时间。0 = 不使用。',
  'Longest delay between two attempts to connect. After a refused password or certificate: up to a minute.':
    '两次连接尝试之间的最长延迟。密码或证书被拒绝后：最长一分钟。',
  'Start a clean session at the remote broker. With a clientid and one server, the default is false.':
    '在远程代理上开始一个清除会话。设置了 clientid 且只有一个服务器时，默认值为 false。',
  'Also make the subscriptions of local clients at the remote broker.': '也在远端代理进行本地客户端的订阅。',
  'Queue messages while the remote broker is unreachable.': '远端 Broker 不可达时将消息排队。',
  'Topic of the batches at the remote broker. Give each gateway its own.':
    '批次在远端 Broker 上的主题。请为每个网关使用不同的主题。',
  'How long a message without a priority waits for others. 0 = only what already waits is packed.':
    '没有优先级的消息等待其他消息的时长。0 = 只打包已在等待的消息。',
  'Size of a batch before compression. A larger message is a batch of its own.':
    '批次压缩前的大小。更大的消息单独成为一个批次。',
  'Add the time when a message was taken, as User Property tidegate-time (MQTT 5). Batches have it anyway.':
    '以用户属性 tidegate-time 附加接收消息的时间（MQTT 5）。批次始终带有该时间。',
  'Apply only the first matching rule to a message.': '对一条消息只应用第一条匹配的规则。',
  'Subscribe again in a kept session too, to get the retained messages. Absent = at QoS 0, or if the bridge has neither clean_start nor a preset.':
    '在保留的会话中也重新订阅，以获取保留消息。未设置 = QoS 为 0 时，或桥接既没有 clean_start 也没有预设时。',
  'Keep QoS 0 messages while the remote broker is unreachable.': '远端代理不可达时保留 QoS 0 消息。',
  'With MQTT 5: mark forwarded messages (User Property tidegate-via), and do not forward messages that carry this mark.':
    'MQTT 5：给转发的消息加标记（User Property tidegate-via），且不转发带有此标记的消息。',
  'Session Expiry Interval. Absent = a session that is kept never expires.':
    '会话过期间隔。未设置 = 保留的会话永不过期。',
  'Receive Maximum.': 'Receive Maximum。',
  'Topic Alias Maximum.': 'Topic Alias Maximum。',
  'Maximum Packet Size. 0 = no limit.': 'Maximum Packet Size。0 = 不限。',
  'Request Problem Information (NanoMQ spells the key this way).':
    'Request Problem Information（键名按 NanoMQ 的拼写）。',
  'Request Response Information (NanoMQ spells the key this way).':
    'Request Response Information（键名按 NanoMQ 的拼写）。',
  'User properties (MQTT 5).': '用户属性（MQTT 5）。',
  'Topic.': '主题。',
  'Payload.': '消息内容。',
  'QoS.': 'QoS。',
  'RETAIN flag.': 'RETAIN 标志。',
  'Payload Format Indicator.': 'Payload Format Indicator。',
  'Message Expiry Interval. 0 = none.': '消息过期间隔（Message Expiry Interval）。0 = 无。',
  'Will Delay Interval.': '遗嘱延迟间隔（Will Delay Interval）。',
  'Content Type.': 'Content Type。',
  'Response Topic.': 'Response Topic。',
  'Correlation Data.': 'Correlation Data。',
  'Whether these settings are used. The scheme of server decides on TLS.':
    '是否使用这些设置。是否使用 TLS 由 server 的协议决定。',
  'Pre-shared key in hexadecimal, instead of certificates. Requires psk_identity.':
    '十六进制的预共享密钥，代替证书。需要 psk_identity。',
  'Identity that psk belongs to.': 'psk 所属的标识。',
  'ALPN protocol names to request; empty = no ALPN.': '请求的 ALPN 协议名；空 = 不使用 ALPN。',
  'TCP_NODELAY; always on.': 'TCP_NODELAY；始终开启。',
  'TCP keep-alive; always on.': 'TCP 保活；始终开启。',
  'Interface through which the connection leaves; or a local address to connect from, and the routes decide.':
    '连接经由的网络接口；或发起连接的本地地址，此时由路由决定出口。',
  'Topic. Absent = $SYS/broker/connection/<clientid>/state.':
    '主题。未设置 = $SYS/broker/connection/<clientid>/state。',
  'Publish the state only locally, not at the remote broker.': '仅在本地发布状态，不在远端代理发布。',
  'Whether the state is retained at the remote broker.': '状态在远端代理是否保留。',
  'Topic at the remote broker; may contain {json:field}. Empty = unchanged.':
    '远端代理上的主题；可包含 {json:field}。空 = 不变。',
  'QoS; absent = as published.': 'QoS；未设置 = 与发布时相同。',
  'Highest QoS used for sending; messages with a higher QoS are sent with this one.':
    '发送时使用的最高 QoS；更高 QoS 的消息以此发送。',
  'RETAIN flag; absent = as published.': 'RETAIN 标志；未设置 = 与发布时相同。',
  'Also send the matching retained messages each time the bridge connects.': '桥接每次连接时，也发送匹配的保留消息。',
  'Topic used when a {json:} field of remote_topic is missing. Empty = the message is dropped and counted.':
    'remote_topic 的 {json:} 字段缺失时使用的主题。空 = 丢弃该消息并计数。',
  'Prefix added to the topic.': '加在主题之前。',
  'Suffix added to the topic.': '加在主题之后。',
  'Topic filter at the remote broker.': '远端代理上的主题过滤器。',
  'Local topic to publish to; may contain {json:field}. Empty = unchanged.':
    '要发布到的本地主题；可包含 {json:field}。空 = 不变。',
  'QoS of the subscription.': '订阅的 QoS。',
  'RETAIN flag; absent = as received. Before MQTT 5, write false for commands and true for setpoints.':
    'RETAIN 标志；未设置 = 与接收时相同。MQTT 5 之前，命令请写 false，设定值请写 true。',
  'Retain As Published (MQTT 5).': 'Retain As Published（MQTT 5）。',
  'Retain Handling (MQTT 5). With 1 or 2, NNG workers get no repeat of a fetched value, in any version.':
    'Retain Handling（MQTT 5）。在所有版本中，设为 1 或 2 时，再次取回的同一个值不会发给 NNG 工作进程。',
  'No Local (MQTT 5): excludes messages sent by this bridge.': 'No Local（MQTT 5）：不包括该桥接自己发送的消息。',
  'Topic used when a {json:} field of local_topic is missing. Empty = the message is dropped and counted.':
    'local_topic 的 {json:} 字段缺失时使用的主题。空 = 丢弃该消息并计数。',
  'Subscription Identifier.': 'Subscription Identifier。',
  'Topic filters. Messages to these remote topics are dropped and counted, even if already queued.':
    '主题过滤器。发往这些远端主题的消息会被丢弃并计数，已排队的消息也不例外。',
  'Messages received and not yet published. 0 = no limit.': '已接收但尚未发布的消息数。0 = 不限。',
  'After this time without an acknowledgement, the bridge pings the remote broker.':
    '超过此时间没有确认时，桥接向远端代理发送 PING。',
  'Time allowed for the CONNACK and for the answer to a ping.': 'CONNACK 和 PING 应答允许的时间。',
  'Defaults and limits for a known kind of remote broker. Keys that are set take precedence.':
    '已知类型的远端 Broker 的默认值和限制。已设置的键优先。',
  'Shared access key of the device, in base64.': '设备的共享访问密钥，base64 编码。',
  'Name of the access policy, if the key belongs to one.': '访问策略的名称（若密钥属于某个策略）。',
  'How long a token is valid.': '令牌的有效期。',
  'Identify as a bridge to the remote broker (bit 0x80 of the protocol version), so that it sends nothing back. If it refuses or ignores that, the bridge filters echoes itself.':
    '向远程代理表明自己是桥接（协议版本的 0x80 位），使其不回传消息。若对方拒绝或忽略，桥接会自行过滤回声。',
  'Largest packet to send; larger messages become dead letters. 0 = the limit of the remote broker.':
    '要发送的最大报文；更大的消息成为死信。0 = 远端 Broker 的上限。',
  'Highest QoS that the remote broker takes, in all rules and the will.':
    '远端 Broker 接受的最高 QoS，适用于所有规则和遗嘱消息。',
  'Whether the remote broker takes RETAIN; if not, it is cleared.': '远端 Broker 是否接受 RETAIN；不接受则清除该标志。',
  'Messages sent per second; the rest waits. 0 = no limit.': '每秒发送的消息数；其余消息等待。0 = 不限。',
  'Bytes of messages sent per second; the rest waits. 0 = no limit.': '每秒发送的消息字节数；其余消息等待。0 = 不限。',
  'Maximum number of unacknowledged QoS 1 and 2 messages. 0 = the Receive Maximum of the remote broker with MQTT 5, else as many as fill the line; around QoS 2 from 1 to 19, as needed.':
    '未确认的 QoS 1 和 2 消息的最大数量。0 = MQTT 5 时为远端 Broker 的 Receive Maximum，否则以占满线路为准；涉及 QoS 2 时按需从 1 增至 19。',
  'Messages kept while the remote broker is unreachable. 0 = no limit. Absent = its share of the disk with persistence, otherwise a quarter of mqtt.memory_budget.':
    '远程代理不可达期间保留的消息数。0 = 不限。未设置 = 启用持久化时为它的磁盘份额，否则为 mqtt.memory_budget 的四分之一。',
  'Time allowed for acknowledging a PUBLISH or SUBSCRIBE that the remote broker has read.':
    '远端 Broker 读取 PUBLISH 或 SUBSCRIBE 后，允许其确认的时间。',
  'Whether hybrid_servers are tried as well.': '是否也尝试 hybrid_servers。',
  'Further servers, tried in order after server.': '其他服务器，在 server 之后依次尝试。',
  'MQTT topic filters, or nng:<bridge> for messages from that NNG bridge.':
    'MQTT 主题过滤器，或 nng:<bridge> 表示来自该 NNG 桥接的消息。',
  'CEL condition over topic, payload, rawPayload, qos, retain, clientId, username, properties and now, and with for also active. Only messages for which it is true are processed. Empty = all.':
    '对 topic、payload、rawPayload、qos、retain、clientId、username、properties 和 now 的 CEL 条件；使用 for 时还可用 active。仅处理结果为真的消息。空 = 全部。',
  'The new JSON payload: each key with a CEL expression; "*" copies all fields of an object. Empty = the payload is unchanged.':
    '新的 JSON 消息内容：每个键对应一个 CEL 表达式；"*" 复制对象的所有字段。空 = 消息内容不变。',
  'Type of payload in expressions. auto: JSON if valid, else text, else bytes. json: other messages are dropped and counted.':
    '表达式中消息内容的类型。auto：有效时为 JSON，否则为文本，再否则为字节。json：其他消息被丢弃并计数。',
  'Topic of the result; {1} is the level matched by the first wildcard, {topic} the topic, {json:a.b} a field of the payload. With each, also {key} and {item:a.b}.':
    '结果的主题；{1} 为第一个通配符匹配的层级，{topic} 为主题，{json:a.b} 为消息内容的字段。使用 each 时还有 {key} 和 {item:a.b}。',
  'Topic used when a {json:} field of to is missing. Empty = the message is dropped and counted.':
    'to 的 {json:} 字段缺失时使用的主题。空 = 丢弃该消息并计数。',
  'Name of a sending NNG bridge. The result is sent there, in the frame format of its first rule, and not published.':
    '发送用 NNG 桥接的名称。结果按其第一条规则的帧格式发送到那里，不发布。',
  'Name of one of webhooks, which also gets the result, as it is. true = the block webhook gets it, as on_message_publish.':
    'webhooks 中某个 Webhook 的名称，结果也会原样发给它。true = 结果作为 on_message_publish 发给 webhook 配置块。',
  'Send one summary of each topic or item for every window of this length, and no single messages. It must divide a day. 1d is the local day. A list of local times, such as ["06:00", "14:00", "22:00"], gives shifts that begin at those times. 0 = off.':
    '每个此长度的窗口为每个主题或条目发送一条汇总，不再发送单条消息。长度必须能整除一天。1d 为本地日。本地时间的列表（如 ["06:00", "14:00", "22:00"]）表示从这些时间开始的班次。0 = 关闭。',
  'Forward nothing, but report when where has been true for a topic for this time, and when that ends. 0 = off.':
    '不转发任何消息，而是在某主题的 where 持续为真达到此时长时以及该状态结束时报告。0 = 关闭。',
  'Send the last values of all topics with the same to at this interval, and no single messages. 0 = off.':
    '按此间隔发送 to 相同的所有主题的最新值，不再发送单条消息。0 = 关闭。',
  'How long a value counts without a new message. 0 = until the next one. Required with every.':
    '没有新消息时值保持有效的时长。0 = 直到下一个值。使用 every 时必填。',
  'CEL expression for the number that a window sums up, the value that every holds, or else the whole result, in which text has no quotes. Empty = the item, or the payload.':
    'CEL 表达式：窗口所汇总的数值、every 所保持的值，否则为整个结果（文本不带引号）。留空 = 条目本身，或消息内容。',
  'CEL expression for the time of a reading, which chooses its window. Empty = the time of arrival.':
    '读数时间的 CEL 表达式，它决定读数所属的窗口。留空 = 到达时间。',
  'How long a window stays open after its end, its last reading and the start of the gateway. Absent = with time, one window but at least an hour. Without time, 0, or one window for messages that bring their time along.':
    '窗口在其结束、最后一个读数和网关启动之后继续保持打开的时长。未设置 = 使用 time 时为一个窗口，但至少一小时。不使用 time 时为 0；消息自带时间时为一个窗口。',
  'QoS of the result. Absent = that of the message, or 1 with silent_for, for, every or window.':
    '结果的 QoS。未设置 = 与消息相同；使用 silent_for、for、every 或 window 时为 1。',
  'CEL expression for a map or a list, whose items each give a result. Empty = off.':
    '给出映射或列表的 CEL 表达式，其中每一项产生一个结果。空 = 关闭。',
  'Forward nothing, but report each topic that has had no message for this time. 0 = off.':
    '不转发任何消息，而是报告在此时间内没有消息的每个主题。0 = 关闭。',
  'Name of a table. The result is a row there, with the keys of set as columns, and is not published.':
    '表的名称。结果作为一行写入该表，set 的键即为列，不发布。',
  "As in NanoMQ's SQL: without an error, a where that fails is false and a key of set is left out.":
    '与 NanoMQ 的 SQL 相同：求值失败的 where 视为假，求值失败的 set 键被省略，均不报错。',
  'RETAIN flag of the result.': '结果的 RETAIN 标志。',
  'CEL expression. Only messages for which its value differs from that of the previous message on the same topic are processed. Empty = all.':
    'CEL 表达式。仅处理其值与同一主题上一条消息不同的消息。空 = 全部。',
  'Smallest difference that counts for changed, for numbers. 0 = any difference.':
    '数值被视为变化的最小差值。0 = 任何差值。',
  'Most values in a JSON payload that the rule reads; more are an error. Limits the time for one message.':
    '规则读取的 JSON 消息内容最多可含的值的个数，超出则计为错误。用于限制单条消息的处理时间。',
  'At most one message per topic in this time; the last one is kept and sent at its end. 0 = off.':
    '此时间内每个主题最多一条消息；保留最后一条并在结束时发送。0 = 关闭。',
  'Modules whose hooks decide on clients and messages: docs/features/embedding.md. Loaded only if they and their folders belong to root or the user of the gateway and others cannot change them.':
    '其钩子对客户端和消息作出决定的模块：docs/features/embedding.md。仅当模块及其文件夹属于 root 或网关用户且他人无法修改时才加载。',
};
