/**
 * The environment for a program that downloads packages. It restores the host's extra CA certificates, which the test runner
 * hides from all other programs.
 */
export const downloadEnv = {
  ...process.env,
  NODE_EXTRA_CA_CERTS: process.env.SKEIN_TEST_CA_CERTS ?? process.env.NODE_EXTRA_CA_CERTS,
}
