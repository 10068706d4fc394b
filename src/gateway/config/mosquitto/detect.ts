// Recognises a mosquitto.conf. Every start asks this, so it must not import the conversion.
import { linesOf } from './lines.ts';
import { optionNamed } from './options.ts';

/** Lines examined to detect the format, which shows early in a file. */
const LOOK_LINES = 400;

/**
 * Whether a text is a mosquitto.conf rather than HOCON: some line has a mosquitto key and a value with no operator
 * between them, and no line has brackets or an assignment. O(LOOK_LINES).
 */
export function looksLikeMosquitto(text: string): boolean {
  const { lines } = linesOf(text.split('\n', LOOK_LINES).join('\n'), '');
  const isKnown = (key: string): boolean => optionNamed(key) !== undefined;
  // The value of a mosquitto key may begin with [ or ::, as in `bind_address ::1`.
  const operator = (key: string): RegExp => (isKnown(key) ? /^[={]|^:(?!:)|^\+=/ : /^[=:{[]|^\+=/);
  const isHocon = lines.some(({ key, value }) => /[={}[\]]|:$/.test(key) || operator(key).test(value));
  return !isHocon && lines.some(({ key, value }) => value !== '' && isKnown(key));
}
