/** Tells apart the apps that use the default prefix. */

import { readFileSync } from 'node:fs'

/** A part has room for this much besides its other fields, even at three bytes a character. */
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
