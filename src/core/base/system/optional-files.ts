// Looks at files and folders that may be missing or unreadable, where that is the same as empty. Never throws.
import { readdirSync, readFileSync, statSync } from 'node:fs';

export function namesOrEmpty(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}

export function textOrEmpty(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return '';
  }
}

export function sizeOrZero(file: string): number {
  try {
    return statSync(file).size;
  } catch {
    return 0;
  }
}
