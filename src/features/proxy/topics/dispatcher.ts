// The parts of a split session that packets are dispatched to, whether they come from the client or from a server.
import type { Arrivals } from './arrivals.ts';
import type { Ends } from './ends.ts';
import type { Publishes } from './publishes.ts';
import type { JointRequests } from './requests.ts';

export abstract class PacketDispatcher {
  protected readonly ends: Ends;
  protected readonly publishes: Publishes;
  protected readonly requests: JointRequests;
  protected readonly arrivals: Arrivals;

  constructor(ends: Ends, publishes: Publishes, requests: JointRequests, arrivals: Arrivals) {
    this.ends = ends;
    this.publishes = publishes;
    this.requests = requests;
    this.arrivals = arrivals;
  }
}
