// Runs a command and ends it after a time: time-limit.mjs SECONDS COMMAND... As with GNU's `timeout`, which macOS
// lacks, 0 means no limit, and the exit code of a command that was ended is 124.
import { spawn } from 'node:child_process';
import { constants } from 'node:os';

const [seconds, command, ...words] = process.argv.slice(2);
if (!(Number(seconds) >= 0)) {
  console.error(`the time limit must be a number of seconds, not "${seconds}"`);
  process.exit(64);
}
const child = spawn(command, words, { stdio: 'inherit' });
let isLate = false;

function end() {
  isLate = true;
  console.error(`${command} was ended at its time limit of ${seconds} s`);
  child.kill();
  setTimeout(() => child.kill('SIGKILL'), 10_000);
}

if (Number(seconds) > 0) setTimeout(end, Math.min(1000 * Number(seconds), 2 ** 31 - 1));
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => child.kill(signal));
child.on('error', ({ message }) => {
  console.error(message);
  process.exit(127);
});
child.on('exit', (code, signal) => process.exit(isLate ? 124 : (code ?? 128 + constants.signals[signal])));
