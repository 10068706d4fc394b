// How the gateway reaches other machines. Begin with socket.ts, which opens every outgoing TCP connection, and http.ts,
// which sends every HTTP request. So all of them resolve names, race addresses, use proxies and trust CAs alike.
//  - Names mean what they mean to the system. Silent name servers delay only the attempts that need them.
//  - One deadline and one abort signal cover lookup, connect, tunnel and TLS.
//  - Errors are TRANSPORT-DIAL (the network; try again) or TRANSPORT-TLS (files, trust, TLS settings). They never
//    contain a password or the query of a URL.
//  - TLS, HTTP and tunnels are loaded on first use.

/** Where a TCP connection goes, and by which way. */
export interface Destination {
  /** A name, or an address without brackets. */
  readonly host: string;
  readonly port: number;
  /** The name or address of the local interface to connect from. */
  readonly interface?: string;
  /** The value of a `proxy_url` key; absent or null = a direct connection. */
  readonly proxy?: string | null;
}
