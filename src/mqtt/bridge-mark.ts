// How a bridge makes itself known to a broker. MQTT 5 has no bridge bit, so our bridges put a User Property into
// CONNECT. Unlike the bit, it changes no subscription.
import type { ConnectPacket } from './packet.ts';

export const BRIDGE_MARK = ['tidegate-bridge', '1'] as const;

export function isFromBridge({ bridge, properties }: Pick<ConnectPacket, 'bridge' | 'properties'>): boolean {
  return bridge || properties?.userProperties?.some(([name]) => name === BRIDGE_MARK[0]) === true;
}
