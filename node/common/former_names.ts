/**
 * Returns the value of an option that also has a former name.
 *
 * @param call Start of the error message, such as `Cannot create a node: `.
 * @throws {TypeError} If both names are given, with different values.
 */
export function optionOf<T>(
  name: string,
  value: T | undefined,
  formerName: string,
  formerValue: T | undefined,
  call = "",
): T | undefined {
  if (formerValue === undefined || formerValue === value) return value;
  if (value === undefined) return formerValue;
  throw new TypeError(
    `${call}\`${name}\` is ${value}, but \`${formerName}\`, its former name, is ${formerValue}; give only \`${name}\``,
  );
}
