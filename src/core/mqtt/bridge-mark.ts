// How a bridge makes itself known to a broker. MQTT 5 has no bridge bit, so our bridges put a User Property into
// CONNECT. Unlike the bit, it changes no subscription.
import type { ConnectPacket } from './packet.ts';

export const BRIDGE_MARK = ['tidegate-bridge', '1'] as const;
/** Also asks to be disconnected, as in 3.1.1, when a message has to come again later. No other then overtakes it. */
export const ORDERED_MARK = [BRIDGE_MARK[0], 'ordered'] as const;

export function isFromBridge({ bridge, properties }: Pick<ConnectPacket, 'bridge' | 'properties'>): boolean {
  return bridge || properties?.userProperties?.some(([name]) => name === BRIDGE_MARK[0]) === true;
}

export function asksForOrder({ properties }: Pick<ConnectPacket, 'properties'>): boolean {
  return (
    properties?.userProperties?.some(([name, value]) => name === ORDERED_MARK[0] && value === ORDERED_MARK[1]) === true
  );
}
