/** Recognises the registry tokens that expire within hours. Pure. */

const ecrHost = /^(?:\d+\.dkr[.-]ecr(?:-fips)?\.[-\w]+\.(?:amazonaws\.com(?:\.cn)?|on\.aws)|public\.ecr\.aws)$/

/** The user names with which Google's and Azure's registries take an access token. */
const tokenUsers = new Map([
  ['oauth2accesstoken', { lifetime: 'an hour', helper: 'gcr' }],
  ['00000000-0000-0000-0000-000000000000', { lifetime: 'three hours', helper: 'acr-env' }],
])

/** @param namespace Undefined in `default`, the only namespace that uses credential helpers. */
export function expiryWarning(registry: string, username: string, namespace: string | undefined): string | undefined {
  const token = ecrHost.test(registry) ? { lifetime: 'twelve hours', helper: 'ecr-login' } : tokenUsers.get(username)
  if (token === undefined) return undefined
  const hint =
    namespace === undefined
      ? `start every node with --credential-helper ${registry}=${token.helper}`
      : 'log in again on a schedule'
  return `this token for ${registry} expires after ${token.lifetime}, and a later failover then cannot pull; ${hint}`
}
