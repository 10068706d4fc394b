// The English texts that change when their {n} is 1, by their plural. Chinese needs no such forms.

export const SINGULARS: Readonly<Record<string, string>> = {
  '{n} bytes': '1 byte',
  '{n} changes': '1 change',
  '{n} messages arrived too fast to be shown.': '1 message arrived too fast to be shown.',
  '{n} messages of {name} are dropped for good.': '1 message of {name} is dropped for good.',
  '{n} messages stay: they were sent, and the receiver has yet to acknowledge them.':
    '1 message stays: it was sent, and the receiver has yet to acknowledge it.',
  '{n} messages were too many to show: narrow the filter.': '1 message was not shown: narrow the filter.',
  '{n} more entries did not fit the report.': '1 more entry did not fit the report.',
  '{n} more queues: search by name.': '1 more queue: search by name.',
  '{n} more receivers': '1 more receiver',
  '{n} more: search to find them.': '1 more: search to find it.',
  '{n} newer messages arrived too fast to be kept.': '1 newer message arrived too fast to be kept.',
  '{n} peers': '1 peer',
  '{n} retained messages and subscriptions in this branch': '1 retained message or subscription in this branch',
  '{n} servers found by discovery:': '1 server found by discovery:',
  '{n} sessions': '1 session',
  '{n} subscribers': '1 subscriber',
  '{n} topics with messages': '1 topic with messages',
  '{moved} moved; {n} follow in the background.': '{moved} moved; 1 follows in the background.',
  'expires in {n} days, on {date}': 'expires in 1 day, on {date}',
  'NNG subscribers receive this frame ({n} bytes):': 'NNG subscribers receive this frame (1 byte):',
  'One worker receives this frame ({n} bytes):': 'One worker receives this frame (1 byte):',
  'Only the first {n} are shown.': 'Only the first is shown.',
  'Paused: {n} new lines': 'Paused: 1 new line',
};

/** The form of an English text that agrees with `n`. */
export function agreeing(text: string, n: string | number | undefined): string {
  return String(n) === '1' && Object.hasOwn(SINGULARS, text) ? SINGULARS[text] : text;
}
