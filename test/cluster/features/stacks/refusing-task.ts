/**
 * A cleartext HTTP/2 (h2c) server for testing the proxy's retries. For the path /HOW/TIMES/BYTES/NAME, it aborts the first TIMES
 * requests in the way HOW, after BYTES of their body, and echoes later requests. The response header `seen` counts the requests
 * for that path. Node cannot send every kind of GOAWAY, so a TCP relay in front writes that frame.
 *
 * HOW is `refuse` (REFUSED_STREAM), `reset` (INTERNAL_ERROR), `cut` (the connection closes) or a GOAWAY. `goaway` and `calm`
 * (ENHANCE_YOUR_CALM) say that the request was not processed, and `accepted` that it may have been.
 */

/**
 * A cleartext HTTP/2 (h2c) server for testing the proxy's retries. For the path /HOW/TIMES/BYTES/NAME, it aborts the first TIMES
 * requests in the way HOW, after BYTES of their body, and echoes later requests. The response header `seen` counts the requests
 * for that path. Node cannot send every kind of GOAWAY, so a TCP relay in front writes that frame.
 */
const program = `
const net = require('net'), seen = {}, outers = {}, ignore = () => {}
const server = require('http2').createServer().on('stream', (stream, { ':path': path }) => {
  const [, how, times, bytes] = path.split('/'), outer = outers[stream.session.socket.remotePort]
  stream.on('error', ignore)
  seen[path] = (seen[path] ?? 0) + 1
  if (seen[path] > Number(times)) return stream.respond({ seen: seen[path] }), stream.pipe(stream)
  const goaway = (last, code) => {
    const frame = Buffer.from([0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, code])
    frame.writeUInt32BE(Math.max(0, last), 9)
    outer.write(frame)
  }
  const end = {
    refuse: () => stream.close(7),
    goaway: () => goaway(stream.id - 2, 0),
    calm: () => goaway(stream.id - 2, 11),
    accepted: () => goaway(stream.id, 7),
    reset: () => stream.close(2),
    cut: () => outer.destroy(),
  }[how]
  let left = Number(bytes)
  if (left === 0) end()
  else stream.on('data', ({ length }) => left > 0 && (left -= length) <= 0 && end())
}).listen(0, '127.0.0.1', () => net.createServer({ noDelay: true }, (outer) => {
  const inner = net.connect(server.address().port, '127.0.0.1', () => (outers[inner.localPort] = outer)).setNoDelay()
  outer.on('error', ignore).pipe(inner).on('error', ignore).pipe(outer)
}).listen(process.env.PORT, '127.0.0.1'))`

export const refusingTask = { command: [process.execPath, '-e', program] }
