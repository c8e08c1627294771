/**
 * The types for a task's logs, exec commands and resource statistics, shared by drivers and clients. A unit is a driver's handle
 * for one task.
 */

/** The dimensions of a command's terminal, at its start or after a resize. */
export interface TerminalSize {
  /** The width in characters. */
  readonly columns: number
  /** The height in lines. */
  readonly rows: number
}

/** The input, output and environment of a command that runs inside a task. */
export interface ExecOptions {
  /** Aborts when the caller no longer waits for the command. */
  readonly signal: AbortSignal
  /** The command is a health probe, which must not outlive an abort. */
  readonly isProbe?: boolean | undefined
  /**
   * Set if the command prints a backup. All its output must arrive, however slowly it is read. It must not outlive an abort, nor
   * run at the same time as an earlier command with the same key.
   */
  readonly backupKey?: string | undefined
  /**
   * Called with the reason while the command cannot reach its task, and with undefined once it has. A probe that fails or times
   * out in between has no result.
   */
  readonly onDelay?: ((reason: string | undefined) => void) | undefined
  /** Receives the output. If it returns a promise, the driver waits for it before reading more. */
  readonly onOutput?: ((stream: 'stdout' | 'stderr', data: Uint8Array) => unknown) | undefined
  /** Bytes for standard input, and new sizes of the terminal. Default: no input. */
  readonly input?: AsyncIterable<Uint8Array | TerminalSize> | undefined
  /** Runs the command on a terminal of this size. All output then counts as stdout. */
  readonly terminal?: TerminalSize | undefined
  /** Variables for the command, which win over those of the task. */
  readonly env?: Readonly<Record<string, string>> | undefined
  /** An absolute directory in which the command starts. Default: that of the task. */
  readonly workingDir?: string | undefined
  /** For a container: `name`, `uid` or `uid:gid`. Default: the container's user. */
  readonly user?: string | undefined
}

/** One measurement of a running task's CPU usage, memory and traffic. */
export interface UnitStats {
  /** CPU usage over about a second; 1 is one core. */
  readonly cpus: number
  /** Memory in use, in bytes, without file cache that the kernel can reclaim. */
  readonly memoryBytes: number
  /** The task's memory limit in bytes, or the host's memory if it has none. */
  readonly memoryLimitBytes: number
  /** The number of processes and threads. */
  readonly pids: number
  /** Bytes received over the network since the task started. Absent for a process. */
  readonly receivedBytes?: number
  /** Bytes sent over the network since the task started. Absent for a process. */
  readonly sentBytes?: number
  /** Bytes read from disk since the task started. Absent for a process if the kernel does not count them. */
  readonly readBytes?: number
  /** Bytes written to disk since the task started. Absent for a process if the kernel does not count them. */
  readonly writtenBytes?: number
}

/** Chooses the lines of a task's output, and whether to wait for more. */
export interface LogOptions {
  /** Keep yielding new lines until the unit ends. Default false. */
  readonly follow?: boolean | undefined
  /** The number of most recent lines to return. Default all. */
  readonly tail?: number | undefined
  /** Leaves out older lines. */
  readonly since?: Date | undefined
  /** The output streams to include. Default: both. */
  readonly streams?: readonly ('stdout' | 'stderr')[] | undefined
  /** Stops the reading. */
  readonly signal?: AbortSignal | undefined
}

/** One line of a task's output, as its driver reports it. */
export interface UnitLogLine {
  /** The stream to which the task wrote. */
  readonly stream: 'stdout' | 'stderr'
  /** When the line was written. */
  readonly at: Date
  /** The line without its line break. */
  readonly text: string
  /** The raw line. Present only if it is not valid UTF-8; `text` then has U+FFFD in place of the invalid bytes. */
  readonly bytes?: Uint8Array
  /** The line is longer than 16 KiB and continues in the next entry of the same stream. */
  readonly continues?: true
}

/** What is at a path in a container. */
export interface PathStat {
  /** A device, a pipe or a socket counts as a file. */
  readonly type: 'file' | 'directory' | 'link' | 'missing'
  /** For a symbolic link, the absolute path to which it finally leads. */
  readonly linkTarget?: string
  /** The path lies in a volume or another mount. Other files are lost when the task is replaced. */
  readonly isMounted: boolean
}
