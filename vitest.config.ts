import { defineConfig } from 'vitest/config';

// One worker per core. Each test file has its own ports and folders, so files can run in parallel.
export default defineConfig({
  test: {
    include: ['test/**/*.test.ts'],
    testTimeout: 20_000,
    hookTimeout: 20_000,
    // Long enough for a busy machine.
    expect: { poll: { timeout: 10_000 } },
    reporters: ['default'],
  },
});
