// Whether a web server has passed an HTTP request on for somebody else. Pure. Source: RFC 7239, and RFC 9110 for Via.
import type { IncomingHttpHeaders } from 'node:http';

/** The standard headers, and those that nginx, Apache, Caddy, Traefik and tunnels set by custom. */
const FORWARDING = /^(?:forwarded|via|x-forwarded-.+|x-real-ip|cf-connecting-ip)$/;

export function isForwarded(headers: IncomingHttpHeaders): boolean {
  return Object.keys(headers).some((name) => FORWARDING.test(name));
}
