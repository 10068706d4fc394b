// The same mistakes on a gateway that `tidegate ctl` reaches only through its control socket.
import { describe } from 'vitest';
import { WITHOUT_CONSOLE } from './box.ts';

describe(WITHOUT_CONSOLE, async () => {
  await import('./troubleshooting.test.ts');
});
