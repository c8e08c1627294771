/** The environment of a program that downloads packages. The runner hides the machine's own authorities from all other programs. */
export const downloadEnv = {
  ...process.env,
  NODE_EXTRA_CA_CERTS: process.env.SKEIN_TEST_CA_CERTS ?? process.env.NODE_EXTRA_CA_CERTS,
}
