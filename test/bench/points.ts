// Stands in for InfluxDB in a benchmark, and counts the points.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

export interface PointCounter {
  readonly url: string;
  points: number;
  close(): void;
}

export async function countPoints(): Promise<PointCounter> {
  const server = createServer((request, response) => {
    request.on('data', (chunk: Buffer) => {
      counter.points += chunk.toString('latin1').split('\n').length - 1;
    });
    request.on('end', () => response.writeHead(204).end());
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const counter: PointCounter = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/write?db=plant`,
    points: 0,
    close: () => server.close().closeAllConnections(),
  };
  return counter;
}
