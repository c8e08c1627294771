/** Loads a Compose stack into service specs, for tests that check its merged text or have no secret files. */
import { type LoadStackOptions, outlineProject, stackInputsOf } from '../../../../../lib/features/stacks/compose/load.js'
import { printStack } from '../../../../../lib/features/stacks/compose/print-stack.js'
import type { SourceMap } from '../../../../../lib/features/stacks/compose/source/source-tree.js'
import type { StackOutline } from '../../../../../lib/model/stacks/loaded-stack.js'

/** Like `loadStack`, but does not read the files of secrets and configs. `text` is the merged stack file. */
export async function outlineStack(
  file: string | readonly string[],
  options: LoadStackOptions,
): Promise<StackOutline & { readonly text: string }> {
  const { outline, parsed } = await outlineProject(stackInputsOf([file].flat(), options), { reading: options.reading })
  return { ...outline, text: printStack(parsed.source as SourceMap, parsed.lines) }
}
