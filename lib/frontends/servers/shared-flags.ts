/** The flags of `skein up` that are the same on every server. The command line loads this list alone, for its help. */
export const sharedFlags: readonly string[] = [
  ...['acme-email', 'acme-directory', 'acme-eab-kid', 'acme-dns-command', 'acme-dns-timeout', 'acme-dns-wait'],
  ...['http-port', 'https-port', 'http', 'trusted-proxy', 'trusted-network', 'log-keep', 'log-size'],
  ...['allow-privileged', 'allow-unisolated', 'address-pool', 'credential-helper'],
]

/** The shared flags that may have several values. */
export const repeatedFlags: readonly string[] = ['trusted-proxy', 'address-pool', 'credential-helper']
