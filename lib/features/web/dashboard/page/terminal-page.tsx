/** The dashboard's page for an interactive shell in a task. The terminal library is loaded when the page opens. */
import { useEffect, useRef, useState } from 'preact/hooks'
import { splitWords } from '../../../../base/text/split-words.js'
import type { TerminalEnd } from '../protocol.js'
import { hrefOf } from './address.js'
import { sessionToken } from './connection.js'
import { useDashboard } from './dashboard-state.js'
import { ErrorNotice, Title } from './parts.js'

export function TerminalPage({ id }: { id: string }) {
  const { tasks, services, identity } = useDashboard()
  // The output stays on the screen when the task ends.
  const [task] = useState(() => tasks.find((each) => each.id === id))
  const [shell] = useState(() => services.find((each) => each.id === task?.service)?.shell)
  if (task === undefined || shell === undefined || !identity.mayOpenTerminal)
    return (
      <div class="panel stack">
        <Title kind="No terminal:" name={id} />
        <p>
          The task has stopped, or this session may not run commands in it.{' '}
          <a href={hrefOf('services', '')}>Back to the services</a>
        </p>
      </div>
    )
  return (
    <div class="panel stack">
      <Title kind="Terminal" name={`${task.serviceName}.${task.slot}`} />
      <Screen task={id} hasTerminal={shell === 'terminal'} />
    </div>
  )
}

function Screen({ task, hasTerminal }: { task: string; hasTerminal: boolean }) {
  const box = useRef<HTMLDivElement>(null)
  const input = useRef<HTMLInputElement>(null)
  // Without a terminal, `-i` makes the shell show its prompt, and `+m` keeps it from asking for job control.
  const [command, setCommand] = useState<readonly string[]>(hasTerminal ? ['sh'] : ['sh', '-i', '+m'])
  const [end, setEnd] = useState<TerminalEnd | undefined>(undefined)
  const [mistake, setMistake] = useState<string | undefined>(undefined)
  const { isOld } = useDashboard()
  useEffect(() => {
    setEnd(undefined)
    const opening = import('./lazy/terminal.js').then(
      ({ openTerminal }) =>
        box.current && openTerminal(box.current, { task, command, hasTerminal, token: sessionToken(), onEnd: setEnd }),
      () => void setEnd({ why: 'the terminal could not be loaded; reload the page' }),
    )
    return () => void opening.then((close) => close?.())
  }, [command])
  const submit = (event: Event): void => {
    event.preventDefault()
    const split = splitWords(input.current?.value ?? '')
    if (!split.ok) return void setMistake(`The command was not run: ${split.why}.`)
    const [operator] = split.operators
    if (operator) return void setMistake(`The command was not run: ${operator} needs a shell, as in sh -c '…'.`)
    setMistake(undefined)
    setCommand(split.words)
  }
  return (
    <>
      <form class="row" onSubmit={submit}>
        <input
          ref={input}
          aria-label="Command"
          required
          pattern=".*\S.*"
          autocapitalize="none"
          defaultValue={command.join(' ')}
        />
        <button type="submit" disabled={isOld}>
          New session
        </button>
        <small>
          {!hasTerminal &&
            'A process has no terminal, so input is sent line by line, and Ctrl-C only drops the line. Ctrl-D ends the input. '}
          Press Shift+Tab to leave the terminal.
        </small>
      </form>
      <ErrorNotice text={mistake} />
      {end && (
        <p role="status" class={`notice ${'why' in end ? 'bad' : 'off'}`}>
          {'why' in end ? `Ended: ${end.why}` : `The command exited with code ${end.exitCode}.`}
        </p>
      )}
      <div class="screen">
        <div ref={box} />
      </div>
    </>
  )
}
