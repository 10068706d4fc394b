// The inproc:// names of the sockets of `tidegate/nng`, which every embedded gateway links to its own. The package's
// entry points are bundled apart, so they meet through a registered symbol.
import { MemoryNetwork } from '../../core/transport/memory.ts';

const KEY = Symbol.for('tidegate.inproc');

export function processNetwork(): MemoryNetwork {
  const holder = globalThis as { [KEY]?: MemoryNetwork };
  holder[KEY] ??= new MemoryNetwork();
  return holder[KEY];
}
