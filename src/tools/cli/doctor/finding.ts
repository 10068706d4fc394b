// A `tidegate doctor` finding: its severity, text and advice. Made by the checks in this folder, printed by doctor.ts.
// Types and small helpers only.
import type { Loaded } from '../../../gateway/config/config.ts';
import type { LocalGateway } from '../ctl/local.ts';

export type FindingState = 'ok' | 'warn' | 'fail' | 'skip';

export interface Finding {
  /** The check: ports, files, limits ... */
  readonly check: string;
  readonly state: FindingState;
  readonly text: string;
  /** The suggested fix, if one is needed. */
  readonly advice?: string;
}

/** Collects the findings of one check. */
export class Findings {
  readonly list: Finding[] = [];
  private readonly check: string;

  constructor(check: string) {
    this.check = check;
  }

  ok(text: string): void {
    this.list.push({ check: this.check, state: 'ok', text });
  }

  skip(text: string): void {
    this.list.push({ check: this.check, state: 'skip', text });
  }

  warn(text: string, advice: string): void {
    this.list.push({ check: this.check, state: 'warn', text, advice });
  }

  fail(text: string, advice: string): void {
    this.list.push({ check: this.check, state: 'fail', text, advice });
  }
}

const UNITS = ['bytes', 'KB', 'MB', 'GB', 'TB'];

/** "1.5 GB". */
export function sizeWords(bytes: number): string {
  let value = bytes;
  let unit = 0;
  while (value >= 1024 && unit < UNITS.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${value >= 100 || unit === 0 ? value.toFixed(0) : value.toFixed(1)} ${UNITS[unit]}`;
}

/** What a check may look at. */
export interface Examination {
  readonly loaded: Loaded;
  /** The working directory of the service. */
  readonly cwd: string;
  /** Whether the file of this key is closed to the service, which has been reported already. */
  readonly isDenied: (key: string) => boolean;
  /** false: do not connect to peers. */
  readonly dials: boolean;
  /** The gateways that run on this machine, and the process ids of those that run other files. */
  readonly gateways: readonly LocalGateway[];
  readonly others: readonly number[];
  /** Shows a note at once, while the findings come at the end. */
  readonly announce: (text: string) => void;
}

export type DoctorCheck = (examination: Examination) => Promise<readonly Finding[]> | readonly Finding[];
