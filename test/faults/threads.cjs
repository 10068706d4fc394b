// Loaded into the gateway under test (node --require): SIGUSR2 ends all its worker threads, wherever they are.
const workers = [];
process.on('worker', (worker) => workers.push(worker));
process.on('SIGUSR2', () => {
  for (const worker of workers.splice(0)) void worker.terminate();
});
