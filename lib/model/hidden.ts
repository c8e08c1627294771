/** What a viewer's key may not see of a spec. Pure. */

/** Stands for the value of a variable, or of a header that a route sends to its tasks. */
export const hiddenValue = '(hidden)'

/** True for Traefik's labels that hold the hashes of passwords, or the values of such headers. */
export function isPrivateLabel(name: string): boolean {
  return /^traefik\.http\.middlewares\.[^.]+\.(?:(?:basic|digest)auth\.users|headers\.customrequestheaders)\b/i.test(name)
}
