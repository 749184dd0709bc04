/** Loads an entry of the package that `npm run prepare` builds, from beside the packages of the other systems. */
export function load<T>(entry: string): Promise<T> {
  return import(`../node_modules/@devts/devts/dist/${entry}.js`);
}
