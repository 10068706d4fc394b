// What a pub, push or pair bridge does with a message that cannot leave at once, as its options say. Pure.
import type { BridgeOptions, SendingBridgeOptions } from '../bridge.ts';

/** Whether the bridge keeps messages for peers that are away. */
export function hasSpool({ spool, queue }: SendingBridgeOptions): boolean {
  return spool > 0 || (queue?.maxSize ?? queue?.maxCount ?? queue?.maxAgeMs ?? null) !== null;
}

/** A plain bridge has neither a spool nor `block`. It drops what its peers do not take, and no publisher waits. */
export function isPlain(options: SendingBridgeOptions): boolean {
  return !hasSpool(options) && options.overflow !== 'block' && options.queue?.overflow !== 'block';
}

export function isPlainPub(options: BridgeOptions): boolean {
  return options.type === 'pub' && isPlain(options);
}
