// The source of a gateway, this one or that of another checkout, with the places where a chain stands in for the world.
import { join, resolve } from 'node:path';

export type Build = typeof import('../../../src/config/load.ts') &
  typeof import('../../../src/gateway/gateway.ts') &
  typeof import('../../../src/outbound/http.ts') &
  typeof import('../../../src/store/postgres/connection.ts') &
  typeof import('../../../src/store/postgres/writer.ts');

const FILES = ['config/load', 'gateway/gateway', 'outbound/http', 'store/postgres/connection', 'store/postgres/writer'];

export async function loadBuild(tree = join(import.meta.dirname, '../../..')): Promise<Build> {
  return Object.assign({}, ...(await Promise.all(FILES.map((file) => import(resolve(tree, 'src', `${file}.ts`))))));
}
