// The table of errors: stable code, exit code and message. Expected outcomes (refused, dropped, queued) are return
// values, never errors. Wire errors are ProtocolError, which alone determines the MQTT 5.0 reason code (section 2.4).
import { PHRASES } from './text/phrases.ts';

interface ErrorRow {
  readonly text: string;
  /** sysexits(3): 64 usage, 78 configuration, 1 anything at run time. */
  readonly exit: 1 | 64 | 78;
}

export const ERRORS = {
  'CLI-USAGE': { text: 'invalid command line', exit: 64 },
  'CLI-FAILED': { text: 'command failed', exit: 1 },
  'CFG-INVALID': { text: 'invalid configuration', exit: 78 },
  'CFG-READ': { text: 'configuration cannot be read', exit: 78 },
  'TRANSPORT-BIND': { text: 'cannot listen', exit: 1 },
  'TRANSPORT-DIAL': { text: PHRASES.cannotConnect, exit: 1 },
  'TRANSPORT-TLS': { text: 'TLS failure', exit: 1 },
  'AUTH-SOURCE': { text: 'an authentication source cannot be used', exit: 78 },
  'STORE-OPEN': { text: 'the store cannot be opened', exit: 1 },
  'STORE-WRITE': { text: 'the store cannot write', exit: 1 },
  'SP-URL': { text: 'invalid SP URL', exit: 78 },
  'SP-DRIVER': { text: 'the SP driver cannot be loaded', exit: 1 },
  'BROKER-ENGINE': { text: 'the broker engine cannot be used', exit: 1 },
  'BRIDGE-NAME': { text: 'no such bridge', exit: 1 },
  'GW-DESCRIPTORS': { text: 'too few file descriptors', exit: 1 },
  'GW-STATE': { text: 'not possible in this state', exit: 1 },
} as const satisfies Record<string, ErrorRow>;

export type ErrorCode = keyof typeof ERRORS;

/** An error with a code from ERRORS; `detail` gives the specifics, `cause` the underlying error. */
export class GatewayError extends Error {
  readonly code: ErrorCode;

  constructor(code: ErrorCode, detail: string, cause?: unknown) {
    super(`${ERRORS[code].text}: ${detail}`, cause === undefined ? undefined : { cause });
    this.name = 'GatewayError';
    this.code = code;
  }

  get exit(): number {
    return ERRORS[this.code].exit;
  }
}

/** A protocol violation by a peer. `reasonCode` is the MQTT 5.0 code to send; older versions just close. */
export class ProtocolError extends Error {
  readonly reasonCode: number;

  constructor(reasonCode: number, text: string) {
    super(text);
    this.name = 'ProtocolError';
    this.reasonCode = reasonCode;
  }
}

/** OpenSSL's error format: colon-separated library, function and reason, then the source location. */
const OPENSSL = /:error:[0-9A-F]{8}:[^:]{0,80}:[^:]{0,80}:([^:]{1,160})/;
/** Newer Node.js appends advice about its own flags to certificate errors; here the remedy is a CA file. */
const SYSTEM_CA_HINT = '; if the root CA is installed locally';

/** The message of any thrown value, for logs and responses. */
export function errorText(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  // When all addresses of a host fail, Node.js reports one error per address and no overall message.
  if (error instanceof AggregateError && error.message === '' && error.errors.length > 0)
    return errorText(error.errors[0]);
  const reason = OPENSSL.exec(error.message)?.[1];
  if (reason === undefined) return error.message.split(SYSTEM_CA_HINT)[0];
  return reason === 'wrong version number' ? 'the peer does not speak TLS (wrong version number)' : reason;
}

/** The code of a system or library error, such as "ENOENT"; "" if it has none. */
export function errorCode(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : '';
}

/** Null if `work` throws, for where the reason does not matter. */
export function orNull<T>(work: () => T): T | null {
  try {
    return work();
  } catch {
    return null;
  }
}
