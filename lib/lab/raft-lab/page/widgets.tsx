/** The basic form controls of the Raft lab's page, and the colour of each Raft term. */
import type { ComponentChildren } from 'preact'

interface Labelled {
  readonly children: ComponentChildren
  readonly onUse: () => void
}

export function Button({ children, onUse, isOff = false, kind }: Labelled & { isOff?: boolean; kind?: string }) {
  // Unlike `disabled`, `aria-disabled` lets a button keep the keyboard's focus.
  return (
    <button type="button" class={kind} aria-disabled={isOff} onClick={isOff ? undefined : onUse}>
      {children}
    </button>
  )
}

export function Switch({
  children,
  onUse,
  isOn,
  isFixed,
  title,
}: Labelled & { isOn: boolean; isFixed?: boolean; title?: string }) {
  return (
    <label title={title}>
      <input
        type="checkbox"
        checked={isOn}
        disabled={isFixed}
        onChange={onUse}
        onKeyDown={({ key }) => key === 'Enter' && onUse()}
      />{' '}
      {children}
    </label>
  )
}

interface ChoiceProps<Value> {
  readonly label: string
  readonly value: Value
  readonly options: readonly (readonly [value: Value, text: string])[]
  readonly onChoose: (value: Value) => void
}

export function Choice<Value extends string | number>({ label, value, options, onChoose }: ChoiceProps<Value>) {
  return (
    <select
      aria-label={label}
      value={String(value)}
      onChange={(event) => onChoose(options[event.currentTarget.selectedIndex]![0])}
    >
      {options.map(([each, text]) => (
        <option key={each} value={String(each)}>
          {text}
        </option>
      ))}
    </select>
  )
}

/** Steps around the colour wheel by the golden angle, so that neighbouring terms differ clearly. */
export function termColour(term: number): Record<string, string> {
  return { '--term': term === 0 ? 'var(--muted)' : `oklch(var(--lightness) 0.13 ${(122 + term * 137.5) % 360})` }
}
