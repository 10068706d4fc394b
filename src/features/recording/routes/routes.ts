// REST: all routes of history, recordings and replays.
import { HISTORY_ROUTES } from './history.ts';
import { RECORDING_ROUTES } from './recordings.ts';
import { REPLAY_ROUTES } from './replays.ts';

export const PAST_ROUTES = [...HISTORY_ROUTES, ...RECORDING_ROUTES, ...REPLAY_ROUTES];
