/** A logger with pino's argument order, so a pino instance can be passed as it is. */
export interface Logger {
  /** Details that help to follow the peer's work. */
  debug(o: object, msg: string): void
  /** Ordinary changes, such as an election. */
  info(o: object, msg: string): void
  /** Trouble that the peer works around, or that needs an operator. */
  warn(o: object, msg: string): void
  /** Failures. */
  error(o: object, msg: string): void
}

export const silentLogger: Logger = { debug() {}, info() {}, warn() {}, error() {} }
