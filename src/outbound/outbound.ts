// SEAM of outbound/: how this process reaches other machines. Every outgoing TCP connection is opened by socket.ts and
// every HTTP request is sent by http.ts, so all of them resolve names, race addresses, use proxies and trust CAs alike.
//  - Names mean what they mean to the system. Silent name servers delay only the attempts that need them.
//  - One deadline and one abort signal cover lookup, connect, tunnel and TLS.
//  - Errors are TRANSPORT-DIAL (the network; try again) or TRANSPORT-TLS (files, trust, TLS settings). They never
//    contain a password or the query of a URL.
//  - TLS, HTTP and tunnels are loaded on first use.
//
// Map (made by `make docs`):
//   attempt.ts        One attempt to connect
//   device.ts         Sockets that send through one network interface, whatever the routes prefer
//   http.ts           The HTTP client of webhooks, OTLP, HTTP authentication, token keys and discovery: Node's own
//   lookup-helper.ts  The process that calls getaddrinfo(3) for lookup.ts
//   lookup.ts         Resolves host names with the system's resolver
//   race.ts           Connects to the first address of a host that answers
//   retry.ts          The retry policy for HTTP
//   socket.ts         Opens the socket of every outgoing connection: TCP, directly or through a proxy, or a Unix socket
//   tls.ts            The client side of a TLS handshake, on a socket that socket.ts has opened
//   tunnel.ts         Connects through an HTTP or SOCKS 5 proxy, and chooses the proxy for `proxy_url = env`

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
