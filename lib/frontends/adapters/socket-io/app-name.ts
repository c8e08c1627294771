/**
 * Names the app, so that the socket.io adapter can warn when different apps share the default topic prefix, and so receive each
 * other's broadcasts.
 */

import { readFileSync } from 'node:fs'

/** The name is sent with every message part, which has space for this many characters even at three bytes each. */
const charsMax = 48

/** The end of the name in the working directory's package.json. Undefined without one. */
export function appName(): string | undefined {
  try {
    const { name } = JSON.parse(readFileSync('package.json', 'utf8')) as { readonly name?: unknown }
    return typeof name === 'string' ? name.slice(-charsMax).toWellFormed() : undefined
  } catch {
    return undefined // such an app cannot be told from others
  }
}
