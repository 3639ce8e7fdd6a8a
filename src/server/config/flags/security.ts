/**
 * Flags for TLS, authentication and secure discovery. A flag that requests unsupported protection is rejected. One that
 * only tunes it causes a warning.
 */
import { ignored, type MemberFlag, rejected, used, usedSwitch } from './definition.ts';

const noSecureDiscovery = 'discovery supports neither TLS nor authentication';

export const securityFlags: readonly MemberFlag[] = [
  used('cert-file', '', 'Server certificate of the client ports, in PEM; reloaded when it changes'),
  used('key-file', '', 'Private key of --cert-file'),
  used('trusted-ca-file', '', 'Require client certificates issued by one of these CAs'),
  usedSwitch('client-cert-auth', false, 'Require client certificates, and use their common name as the user'),
  used('client-crl-file', '', 'Revocation lists for client certificates, in PEM or DER'),
  used('client-cert-allowed-cn', '', 'Allowed common names of client certificates', { isExtension: true }),
  used('client-cert-allowed-hostname', '', 'Allowed subject alternative names of client certificates'),
  used('cipher-suites', '', 'Cipher suites for TLS 1.2, by their names in Go'),
  used('tls-min-version', 'TLS1.2', 'Lowest TLS version: TLS1.2 or TLS1.3'),
  used('tls-max-version', '', 'Highest TLS version; TLS1.3 by default'),
  ...ignored('the JSON gateway needs no client certificate', 'client-cert-file client-key-file'),
  ...rejected('use --trusted-ca-file', 'ca-file'),
  used('peer-cert-file', '', 'Certificate for connections between members, in both directions'),
  used('peer-key-file', '', 'Private key of --peer-cert-file'),
  used('peer-trusted-ca-file', '', 'Require peer certificates issued by one of these CAs'),
  usedSwitch('peer-client-cert-auth', false, 'Require certificates on incoming peer connections'),
  used('peer-crl-file', '', 'Revocation lists for peer certificates, in PEM or DER'),
  used('peer-client-cert-file', '', 'Separate certificate for outgoing peer connections'),
  used('peer-client-key-file', '', 'Private key of --peer-client-cert-file'),
  used('peer-cert-allowed-cn', '', 'Allowed common names of peer certificates'),
  used('peer-cert-allowed-hostname', '', 'Allowed subject alternative names of peer certificates'),
  usedSwitch(
    'peer-skip-client-san-verification',
    false,
    "A member's certificate need not name a host of its peer URL",
    { experimental: true },
  ),
  ...rejected('use --peer-trusted-ca-file', 'peer-ca-file'),
  usedSwitch('auto-tls', false, 'Without --cert-file: use a self-signed certificate, and do not verify clients'),
  usedSwitch('peer-auto-tls', false, 'Like --auto-tls, for connections between members'),
  used('self-signed-cert-validity', '1', 'Validity of self-signed certificates, in years'),
  used(
    'auth-token',
    'simple',
    'Authentication token type: simple, or jwt,sign-method=RS256,pub-key=FILE,priv-key=FILE,ttl=5m',
  ),
  used('auth-token-ttl', '300', 'Seconds after its last use until a simple token expires'),
  used('bcrypt-cost', '10', 'Cost of password hashing, 4 to 31; each step doubles the time'),
  ...rejected(noSecureDiscovery, 'discovery-cert discovery-key discovery-cacert discovery-user discovery-password'),
  ...rejected(noSecureDiscovery, 'discovery-insecure-transport', { kind: 'switch', harmless: ['true'] }),
  ...ignored('discovery does not support TLS', 'discovery-insecure-skip-tls-verify', {
    kind: 'switch',
    harmless: ['false'],
  }),
];
