/** Redacts environment values, request headers and credentials from API responses to viewers, workers and apps. */

/** Stands for the value of a variable, or of a header that a route sends to its tasks. */
export const hiddenValue = '(hidden)'

/** True for Traefik's labels that hold the hashes of passwords, or the values of such headers. */
export function isPrivateLabel(name: string): boolean {
  return /^traefik\.http\.middlewares\.[^.]+\.(?:(?:basic|digest)auth\.users|headers\.customrequestheaders)\b/i.test(name)
}

/**
 * Logging and volume drivers cannot read secrets, so their options may contain credentials: `splunk-token`, `o=password=…`, or a
 * URL's user.
 */
function isCredentialOption(field: string | undefined, name: string, value: unknown): boolean {
  if (!/^(?:options|driverOptions|Options|DriverOpts)$/.test(field ?? '') || typeof value !== 'string') return false
  return /pass|token|secret|key/i.test(name) || /(?:pass|token|secret|key)\w{0,16}=|:\/\/[^/@]*@/i.test(value)
}

/** Searches the whole response, so that no new method or field can hand out a spec with its values. */
export function redactValues(value: unknown, field?: string): unknown {
  if (field === 'note' && typeof value === 'string') return redactNote(value)
  if (Array.isArray(value)) return value.map((item) => redactValues(item))
  if (typeof value !== 'object' || value === null || value instanceof Date || value instanceof Uint8Array) return value
  const redact = (name: string, inner: unknown): unknown =>
    field === 'env' ||
    field === 'requestHeaders' ||
    (field === 'task' && name === 'payload') ||
    isPrivateLabel(name) ||
    isCredentialOption(field, name, inner)
      ? hiddenValue
      : redactValues(inner, name)
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, redact(name, inner)]))
}

/** Release 0.5.0 stored what Docker clients sent in the spec's `note`, including credentials. */
function redactNote(note: string): string {
  try {
    return /"(?:Options|DriverOpts)":/.test(note) ? JSON.stringify(redactValues(JSON.parse(note))) : note
  } catch {
    return note // another program wrote the note
  }
}
