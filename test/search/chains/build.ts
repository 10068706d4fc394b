// The source of a gateway, this one or that of another checkout, with the places where a chain stands in for the world.

import { join } from 'node:path';
import { sourceIn } from '../../harness/sources.ts';

export type Build = typeof import('../../../src/gateway/config/load.ts') &
  typeof import('../../../src/gateway/gateway.ts') &
  typeof import('../../../src/core/outbound/http.ts') &
  typeof import('../../../src/features/standby/connection.ts') &
  typeof import('../../../src/features/standby/writer.ts');

const FILES = [
  'gateway/config/load',
  'gateway/gateway',
  'core/outbound/http',
  'features/standby/connection',
  'features/standby/writer',
];

export async function loadBuild(tree = join(import.meta.dirname, '../../..')): Promise<Build> {
  return Object.assign({}, ...(await Promise.all(FILES.map((file) => import(sourceIn(tree, `${file}.ts`))))));
}
