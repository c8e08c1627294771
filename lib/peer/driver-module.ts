/**
 * Loads runtime drivers when the `drivers` option is the URL of a module. That is the only way to pass drivers to a peer that
 * runs in a worker thread.
 */
import { isAbsolute } from 'node:path'
import { pathToFileURL } from 'node:url'
import { messageOf, SkeinError } from '../base/errors.js'
import type { MinimalDriver } from '../runtime/drivers/minimal-driver.js'

export const driverModuleMessage =
  "expected the URL of a module whose default export is the list of drivers, such as new URL('./drivers.mjs', import.meta.url)"

export function isModule(drivers: unknown): drivers is URL | string {
  return typeof drivers === 'string' || drivers instanceof URL
}

/** The caller validates the list's items. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export async function loadDrivers(module: URL | string): Promise<readonly MinimalDriver[]> {
  const got = String(module)
  const rejection = (message: string, cause?: unknown): SkeinError =>
    new SkeinError(
      'ERR_SKEIN_INVALID_OPTION',
      `drivers: ${got} ${message}; ${driverModuleMessage}`,
      { option: 'drivers', got },
      { cause },
    )
  const url = isAbsolute(got) ? pathToFileURL(got).href : got
  if (!URL.canParse(url)) throw rejection('is neither a URL nor an absolute path')
  const loaded = await import(url).catch((cause: unknown) => {
    throw rejection(`cannot be loaded: ${messageOf(cause)}`, cause)
  })
  // TypeScript compiles a default export to a property of CommonJS's exports.
  const drivers: unknown = loaded.default?.default ?? loaded.default
  if (!Array.isArray(drivers)) throw rejection('exports no list')
  return drivers
}
