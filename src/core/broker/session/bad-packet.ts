// Names a packet that has ended the connection of a client, in the log and among the drops.

import type { Drops } from '../../base/drops.ts';
import type { ProtocolError } from '../../base/errors.ts';
import type { Log } from '../../base/log/log.ts';
import { MALFORMED_PACKET, PACKET_TOO_LARGE, PROTOCOL_ERROR } from '../../mqtt/reason.ts';

/** The log limits the rate of CLI-PROTOCOL. Other reason codes object to a packet that could be read. */
export function reportBadPacket(
  { log, drops }: { readonly log: Log; readonly drops: Drops },
  clientId: string,
  remote: string,
  { reasonCode, message }: ProtocolError,
): void {
  log('warn', 'CLI-PROTOCOL', { clientId, remote, reasonCode, error: message });
  if (reasonCode === PACKET_TOO_LARGE) drops.report('packet-too-large', '', `client:${clientId}`, '');
  else if (reasonCode === MALFORMED_PACKET || reasonCode === PROTOCOL_ERROR)
    drops.report('malformed', '', `client:${clientId}`, '');
}
