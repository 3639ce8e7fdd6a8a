/**
 * The environment for Go builds in tests and benchmarks. Omitting debug data and collecting garbage less often saves
 * compiler CPU time without changing the machine code. Builds with the same flags share Go's build cache.
 */

/** Ignores the user's flags and workspace, and uses the installed toolchain. `flags` are added to GOFLAGS. */
export function goEnvironment(env: NodeJS.ProcessEnv, ...flags: readonly string[]): NodeJS.ProcessEnv {
  const all = ['-gcflags=all=-dwarf=false', '-ldflags=-w', ...flags];
  return { ...env, GOTOOLCHAIN: 'local', GOWORK: 'off', GOGC: '400', GOFLAGS: all.join(' ') };
}
