// Concurrency slots for HTTP requests. Health checks and metrics have their own, and unauthenticated callers get only a
// share. Other requests wait for a free slot, in the order of their arrival.

/** Monitoring paths, served regardless of other load. */
const PROBES: ReadonlySet<string> = new Set(['/healthz', '/readyz', '/metrics']);
const PROBE_PLACES = 16;
/** Share of the slots available to unauthenticated bodies; one address may use half of it. */
const UNKNOWN_SHARE = 1 / 4;
const UNKNOWN_PLACES = 8;
/** Half of the server's connections, so that monitoring can still connect. */
const MOST_WAITING = 256;

/** Releases the slot; call once. */
export type Leave = () => void;

export class Rooms {
  /** Requests in progress, excluding probes. */
  running = 0;
  private probes = 0;
  private unknown = 0;
  private readonly byAddress = new Map<string, number>();
  private readonly waiting = new Set<(leave: Leave) => void>();

  /** Acquires a slot for this path; null if none is free. @param most slots for non-probes, 0 = no limit */
  enter(path: string, most: number): Leave | null {
    if (PROBES.has(path)) {
      if (this.probes >= PROBE_PLACES) return null;
      this.probes++;
      return () => {
        this.probes--;
      };
    }
    if (most > 0 && this.running >= most) return null;
    this.running++;
    return () => this.passOn();
  }

  /** After enter() has failed: `admit` gets a slot later. Returns how to stop waiting; null if it cannot wait. */
  wait(path: string, admit: (leave: Leave) => void): (() => void) | null {
    if (PROBES.has(path) || this.waiting.size >= MOST_WAITING) return null;
    this.waiting.add(admit);
    return () => void this.waiting.delete(admit);
  }

  private passOn(): void {
    const [next] = this.waiting;
    if (this.waiting.delete(next)) next(() => this.passOn());
    else this.running--;
  }

  /** Acquires a slot for an unauthenticated body; null if all such slots, or this address's share, are taken. */
  enterUnknown(address: string, most: number): Leave | null {
    const places = most > 0 ? Math.max(2, Math.floor(most * UNKNOWN_SHARE)) : UNKNOWN_PLACES;
    const mine = this.byAddress.get(address) ?? 0;
    if (this.unknown >= places || mine >= Math.ceil(places / 2)) return null;
    this.unknown++;
    this.byAddress.set(address, mine + 1);
    return () => {
      this.unknown--;
      const left = (this.byAddress.get(address) ?? 1) - 1;
      if (left > 0) this.byAddress.set(address, left);
      else this.byAddress.delete(address);
    };
  }
}
