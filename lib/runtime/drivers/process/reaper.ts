/**
 * Reaps orphans when process 1 is not an init. A task's orphans become children of process 1, and stay zombies until it waits for
 * them. In a container process 1 is often the peer or npm, and Node waits only for the processes it spawned. Each task then runs
 * under a small Perl helper that adopts and reaps its descendants (PR_SET_CHILD_SUBREAPER, prctl(2)). Every Debian and Ubuntu has
 * Perl. Without Perl the container needs an init (`docker run --init`).
 */
import { accessSync, constants, readlinkSync } from 'node:fs'
import { delimiter, join } from 'node:path'

/** The system call number of prctl(2), by `process.arch`. */
const prctlNumbers: Readonly<Record<string, number>> = { x64: 157, arm64: 167, arm: 172, ia32: 172, ppc64: 171, s390x: 172 }

/**
 * Arguments: the prctl number, the task's mark as NAME=VALUE, the file, and the task's argument list. The mark must not be in the
 * helper's own environment, or the helper would be killed as a leftover. The helper writes `started PID` or `failed ERRNO TEXT`,
 * then `ended STATUS`, to file descriptor 3. It exits when no descendant is left.
 */
const script = `
use POSIX ();
my ($prctl, $mark, $file, @argv) = @ARGV;
open(my $report, '>&=', 3) or exit 1;
fcntl($report, 2, 1);
syscall($prctl + 0, 36, 1, 0, 0, 0);
pipe(my $failure, my $child) or exit 1;
my $pid = fork();
if (defined $pid && $pid == 0) {
  POSIX::setsid();
  my ($name, $value) = split(/=/, $mark, 2);
  $ENV{$name} = $value;
  { no warnings; exec { $file } @argv; }
  syswrite($child, ($! + 0) . " $!");
  POSIX::_exit(127);
}
my $why = defined $pid ? '' : ($! + 0) . " $!";
close($child);
open(STDOUT, '>', '/dev/null');
open(STDERR, '>', '/dev/null');
$SIG{$_} = 'IGNORE' for qw(HUP INT TERM QUIT USR1 USR2 PIPE);
sysread($failure, $why, 4096) if $why eq '';
syswrite($report, $why eq '' ? "started $pid\\n" : "failed $why\\n");
while ((my $ended = wait()) > 0) { syswrite($report, "ended $?\\n") if $ended == $pid; }
`

/** What to run in place of a command. */
export interface ReapedCommand {
  readonly file: string
  readonly args: readonly string[]
}

/**
 * Wraps a command in the helper. Returns undefined if no helper is needed or Perl is missing.
 * @param mark NAME=VALUE, set only in the task's environment.
 */
export function underReaper(
  { file, name, args }: { readonly file: string; readonly name: string; readonly args: readonly string[] },
  mark: string,
): ReapedCommand | undefined {
  const perl = reaper()
  if (perl === undefined) return undefined
  return { file: perl.path, args: ['-e', script, '--', String(perl.prctl), mark, file, name, ...args] }
}

let found: { readonly path: string; readonly prctl: number } | undefined
let hasSearched = false

function reaper(): typeof found {
  if (hasSearched) return found
  hasSearched = true
  const [prctl, path] = [prctlNumbers[process.arch], isProcessOneAnInit() ? undefined : findPerl()]
  if (prctl !== undefined && path !== undefined) found = { path, prctl }
  return found
}

/** Assumes that process 1 is an init unless it is Node. */
function isProcessOneAnInit(): boolean {
  if (process.platform !== 'linux') return true
  if (process.pid === 1) return false
  try {
    return readlinkSync('/proc/1/exe') !== readlinkSync('/proc/self/exe')
  } catch {
    return true // process 1 belongs to another user, so assume the host's init
  }
}

function findPerl(): string | undefined {
  return (process.env.PATH ?? '/usr/bin:/bin')
    .split(delimiter)
    .map((dir) => join(dir, 'perl'))
    .find((path) => {
      try {
        accessSync(path, constants.X_OK)
        return true
      } catch {
        return false // try the next directory
      }
    })
}
