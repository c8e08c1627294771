/** When Node.js releases stop getting security fixes. Pure. @see https://github.com/nodejs/Release */

/**
 * The end-of-life date of this Node version, such as `2026-04-30`, if that date has passed.
 * Up to Node 26, an even release is supported for three years, and an odd release for eight months. Later releases are assumed to
 * appear yearly with three years of support, which errs towards a late warning.
 */
export function passedEndOfLife(version: string, wallMs: number): string | undefined {
  const major = Number.parseInt(version, 10)
  const year = major > 26 ? 2003 + major : major % 2 === 0 ? 2016 + major / 2 : 2014 + (major - 1) / 2
  const date = `${year}-${major < 26 && major % 2 === 1 ? '06-01' : '04-30'}`
  return wallMs > Date.parse(`${date}T23:59:59Z`) ? date : undefined
}
