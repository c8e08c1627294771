/** Parses the URL that is given to `skein why`, the command that diagnoses a request's path to a service. */
import { SkeinError } from '../../base/errors.js'
import { plainHost } from './http-route.js'

export interface UrlTarget {
  readonly scheme: 'http' | 'https'
  readonly host: string
  readonly port: number
  readonly path: string
}

const urlCharsMax = 8_192

/** The scheme may be left out. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function targetOf(input: string): UrlTarget {
  const url = /^\w+:\/\//.test(input) ? input.replace(/^ws(?=s?:)|^tcp(?=:)/i, 'http') : `http://${input}`
  if (typeof input !== 'string' || url.length > urlCharsMax || !/^https?:/i.test(url) || !URL.canParse(url)) {
    const got = String(input).slice(0, 80)
    const message = `expected a URL such as https://example.com/api or tcp://10.0.0.1:5432, got ${JSON.stringify(got)}`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'url', got })
  }
  const { protocol, host, port, pathname: path } = new URL(url)
  const scheme = protocol === 'https:' ? 'https' : 'http'
  return { scheme, host: plainHost(host), port: Number(port || (scheme === 'https' ? 443 : 80)), path }
}
