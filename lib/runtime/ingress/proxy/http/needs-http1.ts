/** Recognises the clients that must be sent from HTTP/2 to HTTP/1.1. Pure. */
import type { IncomingHttpHeaders } from 'node:http2'

/**
 * True for the first request of a push by git 2.39, which Debian 12 builds on libcurl 7.88. If the flow-control window closes
 * on the last bytes of a push, that git waits for more input from its own pipe, and no longer reads the socket. No window size
 * rules that out. After the error HTTP_1_1_REQUIRED, libcurl repeats the request over HTTP/1.1, and pushes on that connection.
 * A proxy that only passes git's request on might not.
 */
export function needsHttp1(fields: IncomingHttpHeaders): boolean {
  return (
    fields['user-agent']?.startsWith('git/2.39.') === true &&
    fields[':path']?.endsWith('/info/refs?service=git-receive-pack') === true &&
    (fields['x-forwarded-for'] ?? fields.forwarded ?? fields.via) === undefined
  )
}
