/** Reads the users of basic auth: lines of `user:hash`, as `htpasswd` writes them. Pure. */

/**
 * Each cost increment doubles the time of a password check, and all routes of a node share one thread for those checks. 14 takes
 * about a second.
 */
const bcryptCostMax = 14
const bcryptForm = /^\$2[aby]\$(\d\d)\$[./A-Za-z\d]{53}$/
const otherForms = /^(?:\$(?:apr1|1)\$[!-#%-~]{1,8}\$[./A-Za-z\d]{22}|\{SHA\}[+/A-Za-z\d]{27}=)$/

export interface HtpasswdUsers {
  /** By user name. */
  readonly hashes: ReadonlyMap<string, string>
  /** The first reason to refuse the text. It never repeats a line, which may hold a password. */
  readonly fault: string | undefined
}

export function readUsers(text: string): HtpasswdUsers {
  const hashes = new Map<string, string>()
  let fault: string | undefined
  for (const [index, written] of text.split('\n').entries()) {
    const line = written.trim()
    if (line === '' || line.startsWith('#')) continue
    const [user = '', hash = ''] = line.split(':')
    const reason = faultOf(user, hash)
    if (reason === undefined) hashes.set(user, hash)
    else fault ??= `entry ${index + 1} ${reason}`
  }
  return { hashes, fault: fault ?? (hashes.size === 0 ? 'there is no user; make one with `htpasswd -nB NAME`' : undefined) }
}

function faultOf(user: string, hash: string): string | undefined {
  if (!/^\P{Cc}{1,255}$/u.test(user)) return 'has no user name of 1 to 255 printable characters'
  if (otherForms.test(hash)) return undefined
  const cost = Number(bcryptForm.exec(hash)?.[1] ?? 0)
  if (cost < 4) return 'is not user:hash with a hash of bcrypt, apr1 or SHA-1; make it with `htpasswd -nB NAME`'
  return cost > bcryptCostMax ? `has the bcrypt cost ${cost}; use at most ${bcryptCostMax}` : undefined
}
