// Named message templates, stored in the browser. Used by pages/publish.tsx.
import { remember, remembered } from './store.ts';

/** The fields of the form, as they are typed. */
export type PublishTemplate = Readonly<Record<string, string>>;

const KEY = 'publish.templates';
const MOST = 50;

/** The stored templates; malformed ones are skipped. */
export function templates(): ReadonlyMap<string, PublishTemplate> {
  const found = new Map<string, PublishTemplate>();
  try {
    const kept: unknown = JSON.parse(remembered(KEY, '{}'));
    if (typeof kept !== 'object' || kept === null) return found;
    for (const [name, fields] of Object.entries(kept))
      if (
        typeof fields === 'object' &&
        fields !== null &&
        Object.values(fields).every((one) => typeof one === 'string')
      )
        found.set(name, fields as PublishTemplate);
  } catch {
    // Treat unreadable data as empty.
  }
  return found;
}

function keep(all: ReadonlyMap<string, PublishTemplate>): void {
  remember(KEY, JSON.stringify(Object.fromEntries([...all].slice(-MOST))));
}

export function keepTemplate(name: string, fields: PublishTemplate): void {
  keep(new Map([...templates(), [name, fields]]));
}

export function dropTemplate(name: string): void {
  const all = new Map(templates());
  all.delete(name);
  keep(all);
}
