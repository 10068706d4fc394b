// Packet Identifiers and states of a session's outgoing QoS 1 and 2 messages. A ring indexed by identifier, with no
// object per message unless one must be kept. Used by outbox.ts and flight.ts. Sources: MQTT 5.0 and 3.1.1 section 4.3.
import type { Entry } from '../../queue/queue.ts';

/** Slot states: free, or the acknowledgement expected. */
export const FREE = 0;
/** PUBACK of a QoS 1 PUBLISH. */
export const SENT_QOS1 = 1;
/** PUBREC of a QoS 2 PUBLISH. */
export const SENT_QOS2 = 2;
/** PUBCOMP: PUBREL has been sent. */
export const RELEASED = 3;
export type SlotState = 0 | 1 | 2 | 3;

const SMALLEST = 16;
const LARGEST = 65_536;
/** Shared: even an empty typed array costs 184 bytes. */
const NO_STATES = new Uint8Array(0);
const NO_IDS = new Uint16Array(0);

export class Inflight {
  count = 0;
  private states = NO_STATES;
  private ids = NO_IDS;
  private entries: (Entry | null)[] = [];
  private next = 1;

  /** Takes a free Packet Identifier [MQTT-2.2.1-3] for a message in `state`. Callers keep count below 65,535. */
  take(state: SlotState, entry: Entry | null): number {
    if (this.count * 4 >= this.states.length * 3 && this.states.length < LARGEST) this.grow();
    const mask = this.states.length - 1;
    for (;;) {
      const packetId = this.next;
      this.next = packetId === 65_535 ? 1 : packetId + 1;
      const i = packetId & mask;
      // Skip slots still occupied by an older, unacknowledged identifier.
      if (this.states[i] === FREE) {
        this.set(i, packetId, state, entry);
        return packetId;
      }
    }
  }

  /** Restores a message under its original identifier. */
  restore(packetId: number, state: SlotState, entry: Entry): void {
    while (this.count * 4 >= this.states.length * 3 || this.states[packetId & (this.states.length - 1)] !== FREE) {
      if (this.states.length >= LARGEST) break;
      this.grow();
    }
    this.set(packetId & (this.states.length - 1), packetId, state, entry);
    this.next = packetId === 65_535 ? 1 : packetId + 1;
  }

  state(packetId: number): SlotState {
    const i = packetId & (this.states.length - 1);
    return i < this.states.length && this.ids[i] === packetId ? (this.states[i] as SlotState) : FREE;
  }

  setState(packetId: number, state: SlotState): void {
    this.states[packetId & (this.states.length - 1)] = state;
  }

  keep(entry: Entry): void {
    this.entries[entry.packetId & (this.states.length - 1)] = entry;
  }

  entry(packetId: number): Entry | null {
    return this.entries[packetId & (this.states.length - 1)];
  }

  /** Frees the identifier, which must be in use. */
  free(packetId: number): Entry | null {
    const i = packetId & (this.states.length - 1);
    const entry = this.entries[i];
    this.states[i] = FREE;
    this.entries[i] = null;
    this.count--;
    return entry;
  }

  /** All entries that were kept, in the order they were first sent. O(n log n). */
  kept(): Entry[] {
    const kept: Entry[] = [];
    for (let i = 0; i < this.states.length; i++) {
      const entry = this.entries[i];
      if (this.states[i] !== FREE && entry !== null) kept.push(entry);
    }
    return kept.sort((a, b) => a.sequence - b.sequence);
  }

  clear(): void {
    this.count = 0;
    this.states = NO_STATES;
    this.ids = NO_IDS;
    this.entries = [];
  }

  private set(i: number, packetId: number, state: SlotState, entry: Entry | null): void {
    this.states[i] = state;
    this.ids[i] = packetId;
    this.entries[i] = entry;
    this.count++;
  }

  /** Doubling causes no collisions: identifiers that differ modulo n also differ modulo 2n. */
  private grow(): void {
    const size = Math.max(SMALLEST, this.states.length * 2);
    const states = new Uint8Array(size);
    const ids = new Uint16Array(size);
    const entries: (Entry | null)[] = new Array(size).fill(null);
    for (let i = 0; i < this.states.length; i++) {
      // A free slot's stale or zero identifier could overwrite a live slot.
      if (this.states[i] === FREE) continue;
      const j = this.ids[i] & (size - 1);
      states[j] = this.states[i];
      ids[j] = this.ids[i];
      entries[j] = this.entries[i];
    }
    this.states = states;
    this.ids = ids;
    this.entries = entries;
  }
}
