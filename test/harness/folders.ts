// Temporary folders that last as long as their test file. after-file.ts removes them.

export const FILE_FOLDERS: string[] = [];
