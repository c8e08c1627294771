/**
 * Tests the check for breaking changes in the public TypeScript types, by comparing an old and a new version of small
 * declarations.
 */
import t from 'tap'
import ts from 'typescript'

const { typeBreaks } = await import(new URL('../../../../scripts/api/compare-types.mjs', import.meta.url).href)

/** An interface that users implement and pass in, so a new required member breaks them. */
const driver = (members: string) => `interface Driver { ${members} }; function use(drivers: Driver[]): void`
const result = (type: string) => `function f(): Promise<${type}>`
const method = (signatures: string) => `interface Api { ${signatures} }; const api: Api`

/** In each source, `«old→new»` marks the change. */
const breaking: Readonly<Record<string, readonly [source: string, report: string]>> = {
  'a removed value': ['const «a→b»: 1', 'entry: no longer exports a'],
  'a removed type': ['type «A→B» = 1', 'entry: no longer exports A'],
  'a class that becomes an interface': ['«class→interface» A {}', 'entry: no longer exports A'],
  'a removed method': [method('«m(): void→»'), 'Api.m: was removed'],
  'a method that becomes private': ['class A { «→private» m(): void }', 'A.m: was removed'],
  'a removed optional option': [method('m(o?: { a?: 1; «b?: 1→» }): void'), 'Api.m(o).b: was removed'],
  'a removed parameter': [method('m(«a?: 1→»): void'), 'Api.m(a): was removed'],
  'a narrowed method parameter': [method('m(a: string «| number→»): void'), 'Api.m(a): no longer accepts number'],
  'a narrowed constructor': ['class A { constructor(a: «number→1») }', 'new A(a): no longer accepts number'],
  'a narrowed rest parameter': [method('m(...a: «number→1»[]): void'), 'Api.m(a): no longer accepts number'],
  'a narrowed nested option': [method("m(o: { a?: { b: 'x' «| 'y'→» }[] }): void"), 'Api.m(o).a.b: no longer accepts "y"'],
  'a narrowed record': [method('m(o: Record<string, «number→1»>): void'), 'Api.m(o)[string]: no longer accepts number'],
  'an option that rejects undefined': [method('m(o: { a?: 1 «| undefined→» }): void'), 'Api.m(o).a: no longer accepts undefined'],
  'an array that must be mutable': [method('m(a: «readonly→» 1[]): void'), 'Api.m(a): changed from readonly 1[] to 1[]'],
  'a removed overload': [method('«m(a: number): void;→» m(a: string): void'), 'Api.m(a): no longer accepts number'],
  'a narrowed constraint': [method('m<T «→extends string»>(a: T): T'), 'Api.m<T>: no longer accepts unknown'],
  'swapped type parameters': [method('m<T, U>(a: T, b: U): «T→U»'), 'Api.m(): changed from T to U'],
  'a result that is no longer generic': [method('m<T>(a: T): «T→unknown»'), 'Api.m(): may now be unknown'],
  'a new type parameter': ['interface A<T «→, U»> { a: T }', 'A<U>: is now required'],
  'a wider callback argument': [method('m(on: (a: 1 «→| 2») => void): void'), 'Api.m(on)(a): may now be 2'],
  'a narrowed callback result': [method('m(on: () => «unknown→1»): void'), 'Api.m(on)(): no longer accepts unknown'],
  'a new required parameter': [method('m(«→a: 1»): void'), 'Api.m(a): is now required'],
  'a new required option': [method('m(o: { «→a: 1» }): void'), 'Api.m(o).a: is now required'],
  'an option that becomes required': [method('m(o: { a«?→»: 1 }): void'), 'Api.m(o).a: is now required'],
  'a new required driver method': [driver('«→m(): void»'), 'Driver.m: is now required'],
  'a new required field from a driver': [driver('m(): Promise<{ a: 1; «→b: 1» }>'), 'Driver.m().b: is now required'],
  'a removed result field': [result('{ a: 1; «b?: 1→» }'), 'f().b: was removed'],
  'a result field that becomes optional': [result('{ a«→?»: 1 }'), 'f().a: is now optional'],
  'a result that may be missing': [result('string «→| undefined»'), 'f(): may now be undefined'],
  'a renamed kind': [result("'a' | «'b'→'c'»"), 'f(): no longer has "b"'],
  'a renamed event': [result("{ type: 'a' } | { type: «'b'→'c'» }"), 'f().type: no longer has "b"'],
  'a field removed from one event': [result("{ type: 'a' } | { type: 'b'; «b: 1→» }"), 'f().b: was removed'],
  'a changed external base': ['interface A extends Promise<«1→2»> {}', 'A: may now be 2'],
  'a lost type guard': ['function f(a: unknown): «a is 1→boolean»', 'f: is no longer a type guard'],
}

const compatible: Readonly<Record<string, string>> = {
  'new exports': 'const a: 1; «→const b: 1; type C = 1»',
  'new optional options and parameters': method('m(o: { «→a?: 1» } «→, b?: 1»): void'),
  'an option that becomes optional': 'interface A { a«→?»: 1 }; interface B extends A {}; function f(o: B): void',
  'a wider parameter': method("m(a: «'x'→string | number», b: «→readonly» 1[]): void"),
  'a new overload': method('«→m(a: number): number;» m(a: string): string'),
  'a method that becomes generic': method('«m(a: string): string→m<T extends string>(a: T): T»'),
  'a renamed type parameter': method('«m<T>(a: T): T→m<U>(b: U): U»'),
  'a new method of a type that is passed back': 'interface Cluster { a: 1; «→m(): void» }; function f(c: Cluster): Cluster',
  'a new optional driver method': driver('«→m?(): void»'),
  'more arguments for a callback': method('m(on: (a: { a: 1; «→b: 1» } «→, c: 1») => void): void'),
  'a new result field': result('{ a: 1; «→b: 1» }'),
  'a result in place of none': result('«void→string»'),
  'a first error detail': result('«Record<string, never>→{ reason: string }»'),
  'a new kind': result("{ kind: 'a' | 'b' «→| 'c'» }"),
  'a new event': result("{ type: 'a'; a: 1 } «→| { type: 'b' }»"),
  'an event split by kind': result("«{ kind: 'a' | 'b' }→{ kind: 'a'; a: 1 } | { kind: 'b' }»"),
  'a new member of a type that expands without end': 'interface A<T> { map<U>(): A<[T, U]>; «→a: T» }',
}

const sources = [...Object.values(breaking).map(([source]) => source), ...Object.values(compatible)]
const filesOf = (source: string) => ['was', 'now'].map((side) => `/${sources.indexOf(source)}-${side}.d.ts`)
// A declaration file with an export, and without an export list, exports all that it declares.
const texts = new Map(
  sources.flatMap((source) =>
    filesOf(source).map((file, side) => [file, `export ${source.replace(/«(.*?)→(.*?)»/g, `$${side + 1}`)}`]),
  ),
)
const options = { strict: true, exactOptionalPropertyTypes: true, lib: ['lib.es5.d.ts'], types: [] }
const host = ts.createCompilerHost(options)
host.readFile = (file) => texts.get(file) ?? ts.sys.readFile(file)
const program = ts.createProgram([...texts.keys()], options, host)

function breaksOf(source: string): string[] {
  const checker = program.getTypeChecker()
  const [was, now] = filesOf(source).map((file) => checker.getSymbolAtLocation(program.getSourceFile(file)!))
  return typeBreaks(checker, [{ entry: 'entry', was, now }])
}

t.test('each breaking change of a type is reported with its path', async (t) => {
  for (const [name, [source, report]] of Object.entries(breaking)) t.same(breaksOf(source), [report], name)
})

t.test('additions pass', async (t) => {
  t.equal(program.getSyntacticDiagnostics().length, 0)
  for (const [name, source] of Object.entries(compatible)) t.same(breaksOf(source), [], name)
})
