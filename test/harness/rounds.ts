// How much a seeded generator draws. Ordinary runs take a sample; `make test-full` sets ALL_ROUNDS and takes all.

export function rounds(sample: number, all: number): number {
  return process.env.ALL_ROUNDS === '1' ? all : sample;
}
