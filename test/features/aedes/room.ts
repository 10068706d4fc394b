// A room whose broker is the aedes engine, alone or sharing a Redis. Used by tests of that engine and by the contract
// of engines.

import type { NativeBroker } from '../../../src/core/broker/native/engine.ts';
import { AedesBroker } from '../../../src/features/aedes/engine.ts';
import { Room, type RoomOptions } from '../../core/broker/room.ts';

export async function openAedesRoom(options: RoomOptions = {}, redis: string | null = null): Promise<Room> {
  // The room uses only the broker's public interface.
  const engine: RoomOptions['engine'] = (parts) => new AedesBroker({ ...parts, redis }) as unknown as NativeBroker;
  const room = new Room({ ...options, engine });
  await room.broker.start();
  return room;
}
