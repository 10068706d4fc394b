// The variables allowed in proxy templates. Values are filled in by proxy/. Pure.

import { cutText } from '../../../core/base/text/cut.ts';
import { isCertificateVariable, TLS_VARIABLES } from '../../../core/credentials/tls-variables.ts';

export const VARIABLE = /\$\{([^}]*)\}/g;
/** Variables that describe a client. */
export const CLIENT_VARIABLES: readonly string[] = [
  'clientid',
  'username',
  'version',
  'keep_alive',
  'clean_start',
  'will_topic',
  'sni',
  'cert_cn',
  'tls_version',
  'listener',
  'remote_addr',
  'remote_port',
  ...TLS_VARIABLES,
];
/** `match.1`, `match.name`: captures of the route's pattern. */
const OTHER_VARIABLE = /^(?:env\.[A-Za-z_][A-Za-z0-9_]*|match\.[A-Za-z0-9_]{1,64})$/;

const COMMON_NAMES = ['cert_cn', 'ssl_client_cn'];

/** The options of a text key that is a template. */
export const TEMPLATE = { check: checkTemplate, variables: true, notation: { fills: [`\${clientid}`] } } as const;

export function checkTemplate(template: string): string | null {
  for (const [, name] of template.matchAll(VARIABLE)) {
    if (CLIENT_VARIABLES.includes(name) || OTHER_VARIABLE.test(name)) continue;
    return (
      `unknown variable \${${cutText(name, 40)}}; ` +
      `valid names: ${CLIENT_VARIABLES.join(', ')}, match.NAME and env.NAME`
    );
  }
  return null;
}

/** Whether the template needs a client certificate; `told`: the common name is available without one. */
export function needsCertificate(template: string, told = false): boolean {
  return [...template.matchAll(VARIABLE)].some(
    ([, name]) => (name === 'cert_cn' || isCertificateVariable(name)) && !(told && COMMON_NAMES.includes(name)),
  );
}
