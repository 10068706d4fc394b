// What a gateway consists of, for `tidegate backup`. The gateway answers with it, and a backup stores its places.
import * as v from 'valibot';

export const GATEWAY_FILE = v.object({
  /** The key that names it, for messages. */
  key: v.string(),
  /** A relative one begins in the gateway's working folder. */
  path: v.string(),
  /**
   * input: the gateway only reads it, and it may be a folder of files. folder: it holds a socket or a log, and only its
   * owner and mode are saved. The gateway writes all others.
   */
  kind: v.picklist(['input', 'folder', 'state', 'store', 'database']),
  /** Its absence is worth a warning. */
  expected: v.boolean(),
});

export const INVENTORY = v.object({
  workdir: v.string(),
  /** The main file comes first. */
  places: v.array(GATEWAY_FILE),
  /** The path of each SQLite table. */
  tables: v.record(v.string(), v.string()),
  /** What the gateway needs besides these files, as sentences. */
  omitted: v.array(v.string()),
  /** While the files are invalid: the contents in force, in Base64, by absolute path. */
  texts: v.record(v.string(), v.string()),
});

export type GatewayFile = v.InferOutput<typeof GATEWAY_FILE>;
export type GatewayInventory = v.InferOutput<typeof INVENTORY>;
