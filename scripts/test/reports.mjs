// Messages from a process of tests to the runner. They travel on stderr, which also leads out of a lab's namespaces.

/** The record separator of RFC 7464. */
const MARK = '\x1e'
/** Some tests replace the method. */
const write = process.stderr.write.bind(process.stderr)

export function report(message) {
  write(`${MARK}${JSON.stringify(message)}\n`)
}

/** Splits a line of stderr into `{ text, message }`. Ordinary output has no message. */
export function readLine(line) {
  const [text, json] = line.split(MARK)
  try {
    return { text, message: JSON.parse(json) }
  } catch {
    return { text: `${line}\n` }
  }
}
