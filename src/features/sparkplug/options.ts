// The options of Sparkplug support. Kept out of the seam, which the console's pages import without Node's types.
import type { Config } from '../../gateway/config/config.ts';

/** The keys of `sparkplug`. */
export type SparkplugOptions = Omit<Config['sparkplug'], 'enable'>;
