// The TLS client settings that apply when none are configured.

/** Verifies the peer against the system's certificate authorities and presents no client certificate. */
export const SYSTEM_TLS = {
  ca: null,
  cert: null,
  key: null,
  keyPassword: null,
  verify: true,
  serverName: null,
} as const;
