/**
 * A DNS server for the test hosts that responds NXDOMAIN to every query. Without it, each lookup of an external name would wait
 * for its timeouts.
 */
import { createSocket } from 'node:dgram'
import { labAddress } from '../../../support/lab.js'

/** RFC 1035 §4.1.1: a response, with recursion available, and the code for "no such name". */
const noSuchName = 0x8183

export function serveNoNames(host = labAddress): void {
  const socket = createSocket('udp4').on('message', (query, { port, address }) => {
    query.writeUInt16BE(noSuchName, 2)
    socket.send(query, port, address)
  })
  socket.bind(53, host)
}
