/** Docker's format for the output of a container. Source: Docker Engine API, ContainerAttach. Pure. */

const streamNumbers = { stdout: 1, stderr: 2, failure: 3 } as const

export type StreamName = keyof typeof streamNumbers

/** Without a terminal, each piece has a header with its stream and size. */
export function framed(stream: StreamName, data: Uint8Array, isRaw: boolean): Uint8Array {
  if (isRaw) return data
  const frame = Buffer.allocUnsafe(8 + data.length)
  frame.writeUInt32LE(streamNumbers[stream], 0)
  frame.writeUInt32BE(data.length, 4)
  frame.set(data, 8)
  return frame
}

/** @param minor The client's API version, such as 42 for 1.42. */
export function contentTypeOf(isRaw: boolean, minor: number): string {
  return isRaw || minor < 42 ? 'application/vnd.docker.raw-stream' : 'application/vnd.docker.multiplexed-stream'
}
