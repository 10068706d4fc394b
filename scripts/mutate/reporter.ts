// Tells scripts/mutate/sandbox.ts at once what vitest has found, as lines of JSON on descriptor 3.
import { writeSync } from 'node:fs';
import type { Reporter, TestCase, TestModule } from 'vitest/node';

export type TestEvent =
  | { readonly kind: 'start' | 'end'; readonly file: string }
  | { readonly kind: 'failure'; readonly file: string; readonly name: string };

function tell(event: TestEvent): void {
  writeSync(3, `${JSON.stringify(event)}\n`);
}

export default class EventReporter implements Reporter {
  onTestModuleQueued({ relativeModuleId: file }: TestModule): void {
    tell({ kind: 'start', file });
  }

  onTestCaseResult(test: TestCase): void {
    if (test.result().state === 'failed')
      tell({ kind: 'failure', file: test.module.relativeModuleId, name: test.fullName });
  }

  onTestModuleEnd(module: TestModule): void {
    const file = module.relativeModuleId;
    // On a busy machine, the end of a file can be reported before the result of its last test.
    const [failed] = module.children.allTests('failed');
    if (module.state() === 'failed') tell({ kind: 'failure', file, name: failed?.fullName ?? 'its imports or hooks' });
    tell({ kind: 'end', file });
  }

  onTestRunEnd(_: readonly TestModule[], errors: readonly Record<string, unknown>[]): void {
    for (const { VITEST_TEST_PATH: path = '', message } of errors)
      tell({ kind: 'failure', file: String(path).replace(`${process.cwd()}/`, ''), name: `unhandled: ${message}` });
  }
}
