/**
 * The `requestHeaders` and `responseHeaders` options of an HTTP route, in which an empty value removes the header. Headers are
 * flat lists of alternating names and values.
 */
import type { RouteOptions } from '../../../../../model/traffic/route-options.js'
import { type RouteStep, setHeader } from '../request-context.js'

/** Runs once the task is chosen, because the headers are those of its version. */
export function setRequestHeaders(
  headers: string[],
  options: RouteOptions['requestHeaders'],
  { basicAuth, forwardAuth }: RouteOptions,
): void {
  // Authentication has already set these headers for the user that it identified, so they are not overwritten.
  const authHeaders = [basicAuth?.userHeader ?? [], forwardAuth?.responseHeaders ?? []].flat().map(plainName)
  for (const [name, value] of Object.entries(options ?? {}))
    if (!authHeaders.includes(plainName(name))) replaceHeader(headers, name, value === '' ? [] : [value])
}

export function responseHeaders({ responseHeaders: options }: RouteOptions): RouteStep | undefined {
  if (options === undefined) return undefined
  const changes = Object.entries(options)
  return (request) =>
    request.onResponse(({ headers }) => {
      for (const [name, value] of changes) setHeader(headers, name, value === '' ? undefined : value)
    })
}

/** Also removes the spellings that a CGI-style server would take for this header, such as `X_User` for `X-User`. */
export function replaceHeader(headers: string[], name: string, values: readonly string[]): void {
  const key = plainName(name)
  for (let index = headers.length - 2; index >= 0; index -= 2) {
    const each = headers[index] as string
    if (each.length === key.length && plainName(each) === key) headers.splice(index, 2)
  }
  for (const value of values) headers.push(name, value)
}

/** All values of a header in a list of names and values. @param name In lower case. */
export function valuesOf(headers: readonly string[], name: string): readonly string[] {
  return headers.filter((_value, index) => index % 2 === 1 && headers[index - 1]?.toLowerCase() === name)
}

/** Tells caches that the response depends on this header of the request. */
export function addVary(headers: string[], name: string): void {
  const listed = valuesOf(headers, 'vary').flatMap((value) => value.split(',').map((each) => each.trim()))
  if (!listed.some((each) => each === '*' || each.toLowerCase() === name.toLowerCase()))
    setHeader(headers, 'Vary', [...listed, name].join(', '))
}

function plainName(name: string): string {
  return name.toLowerCase().replace(/[^a-z\d]/g, '-')
}
