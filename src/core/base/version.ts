// The version of this build, inlined from package.json by the bundler.
// Used by the command line and wherever the gateway identifies itself.
import manifest from '../../../package.json' with { type: 'json' };

export const version: string = manifest.version;
