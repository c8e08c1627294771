/** The security option `seccomp=FILE`, shared by stack files and flags. */

/** Undefined for any other option, for the engine's own profiles, and for a profile that is given as text. */
export function seccompFileOf(option: string): string | undefined {
  return /^seccomp[=:](?!unconfined$|builtin$|\s*\{)(.+)$/s.exec(option)?.[1]
}

/** The option as the engine takes it, or undefined if the text is no JSON object. */
export function seccompOptionOf(profile: string): string | undefined {
  try {
    const compact = JSON.stringify(JSON.parse(profile))
    return compact.startsWith('{') ? `seccomp=${compact}` : undefined
  } catch {
    return undefined // the caller names the file
  }
}
