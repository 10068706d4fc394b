// A vitest reporter: writes the number of unhandled errors next to the JSON report, for again.mjs. Used by `make test`.
import { writeFileSync } from 'node:fs';

export default class Unhandled {
  onTestRunEnd(_modules, errors) {
    writeFileSync('test-report.json.unhandled', String(errors.length));
  }
}
