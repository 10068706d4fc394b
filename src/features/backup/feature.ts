// Copies a gateway's configuration and data, and puts them back.
import type { Feature } from '../feature.ts';

export const BACKUP_FEATURE: Feature = {
  name: 'backup',
  uses: ['plugins'],
  commands: [
    {
      name: 'backup',
      after: 'convert',
      summary: 'copy the configuration and data of a gateway',
      load: async () => (await import('./backup.ts')).registerBackup,
    },
    {
      name: 'restore',
      after: 'convert',
      summary: 'put the files of a backup back',
      load: async () => (await import('./restore.ts')).registerRestore,
    },
  ],
};
