// SEAM of base/: the leaf tools that every other folder may use. There is no state here and no import from another
// folder. Each file stands for itself; import from where a thing is made.
//
// Map (made by `make docs`):
//   backoff.ts          Exponential backoff: delays that double with each failure in a row, up to a limit
//   base64.ts           Base64 decoding that refuses what Buffer.from() would silently skip
//   brief.ts            Truncates untrusted text that is only stored or displayed
//   broker-url.ts       Parses MQTT broker URLs for configuration, REST and dialling
//   byte-cache.ts       A cache keyed by bytes that lie in a larger buffer, such as a topic in a packet
//   ciphers.ts          Default cipher suites of the gateway's servers
//   clock.ts            An injectable clock, so that tests control time
//   coalescer.ts        broker.coalesce: pauses the event loop between rounds of reads
//   csv.ts              Writes CSV (RFC 4180) that a spreadsheet opens without running any of its text as a formula
//   denials.ts          Logs denied publishes and subscriptions
//   disk-room.ts        The room on the file system of a folder, and whether it is a disk at all
//   drops.ts            The one table of reasons why a message was not delivered, and the one call that reports it
//   errors.ts           The table of errors: stable code, exit code and message
//   fair-backlog.ts     The messages that wait in memory for one slow receiver, and the one rule for dropping them: 1
//   flood.ts            Finds the flood among waiting messages, and the message that it loses next:
//   frame-tag.ts        The notation of a tag, the fixed bytes at the start of an SP frame
//   heap.ts             An indexed heap: each item knows its position
//   http-abort.ts       Ends the connection of an HTTP request together with the requests that were pipelined behind it
//   in-order.ts         Releases responses in request order, each once it has settled
//   json-reader.ts      A JSON parser for the two kinds of document that JSON.parse serves badly
//   json-source.ts      The parts of a JSON document as they were written
//   json.ts             JSON with exact integers
//   ledger.ts           Central accounting of the memory that peers make the gateway hold, by kind
//   libc.ts             The calls of libc for what Node.js cannot do, mostly with sockets
//   line-writer.ts      Writes lines to a file descriptor without blocking
//   linear-pattern.ts   A linear-engine regex with bounded run time
//   log-file.ts         A log file that is rotated by size, or by another program followed by reopen()
//   log.ts              The logging interface: level, stable id, fields
//   logger.ts           The pino-based Log: one JSON line per call, or coloured output on a terminal
//   lru.ts              Maps of bounded size
//   messages.ts         All log messages, by stable id
//   metrics.ts          The metrics registry behind /metrics, REST, the console and $SYS
//   mutex.ts            A mutex for asynchronous work: one task at a time, in the order of the calls
//   networks.ts         Matches peer addresses against configured addresses and networks
//   optional-files.ts   Looks at files and folders that may be missing or unreadable, where that is the same as empty
//   pace.ts             Shares event loop time fairly
//   packages.ts         The one list of features that need an optional npm package
//   partial-message.ts  A message that arrives in pieces, in a buffer that grows to its size
//   pem.ts              Keys and certificates in the configuration: a path or inline PEM
//   phrases.ts          The sentences about a user's input that the console translates, by id
//   postgres-url.ts     Parses the URL of a PostgreSQL database into libpq's connection parameters
//   queue.ts            A FIFO queue on a ring buffer: push and shift are O(1) and create no garbage
//   refusals.ts         Names the key that would admit a client which a security default has refused
//   regular-file.ts     Safely reads a whole file named in the configuration
//   replace-file.ts     Replaces a file atomically, even across a power failure: write a new file beside it, sync
//   run-folder.ts       Locates the folders that hold the control sockets of local gateways
//   service.ts          The lifecycle of long-lived objects
//   shared-bytes.ts     Large read-only buffers that are sent without copying, and the rule for their reuse
//   slab.ts             A slab allocator for small pieces that outlive their input chunk
//   snake-keys.ts       Converts keys to the REST API's snake_case: `lastError` becomes `last_error`
//   sp-url.ts           Parses and validates SP URLs
//   system-cas.ts       Finds the certificate authorities that the operating system trusts
//   system-error.ts     Readable messages for operating system errors
//   system-tls.ts       The TLS client settings that apply when none are configured
//   thread.ts           Starts a worker thread from its bundle, or from its TypeScript source in development and tests
//   tls-files.ts        Reads and checks certificates, keys and CA folders, and builds the TLS context of a client
//   tls-source.ts       The source of TLS material for every client and server: what was built from a tls block
//   token-bucket.ts     A token bucket: an average rate with a burst
//   turn.ts             Batches output into one write per peer per turn
//   url.ts              The parts of URLs that outgoing connections need, and URLs without their secrets
//   user-text.ts        Decodes the text files that users write: configurations, users, rights, keys, secrets, JSON
//   version.ts          The version of this build, inlined from package.json by the bundler
//   waiting-line.ts     The order in which peers that may give up are served
//   wake-up.ts          One timer for a caller that may wait for several moments
//   weak-keys.ts        RSA keys below 2,048 bits
//   words.ts            Fast copies of short pieces between reused buffers, eight bytes at a time
//   writer.ts           The output buffer of one peer, sent in a few large writes at the end of a turn
