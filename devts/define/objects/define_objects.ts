/** Implements `define.objects`. */
import { objects } from "@devts/node/objects";
import { OBJECTS_OPTIONS } from "@devts/node/objects/internal";
import {
  checkCode,
  checkDefinition,
  definitionOf,
  type MethodCall,
  type Parts,
  type Send,
} from "../definition.ts";
import { methodCheckOf, mountedClass, READ } from "./defined_object.ts";
import type { DefineObjects } from "./types.ts";

interface ObjectsHandle {
  get(key: string): Partial<Record<string, Send>>;
}

export const defineObjects: DefineObjects["objects"] = (
  name,
  Class,
  options,
) => {
  checkDefinition(name, options, OBJECTS_OPTIONS);
  checkCode(name, Class, "its class");
  const checkMethod = methodCheckOf(Class);
  const durable: MethodCall<ObjectsHandle> = (call, send) => {
    checkMethod(call.method);
    return send(call.handle.get(call.key), call.method, ...call.args);
  };
  const parts: Parts<ObjectsHandle> = {
    name,
    use: (mount) =>
      mount.use(name, objects(mountedClass(Class, mount), options)),
    at: {
      publish: durable,
      "step.call": durable,
      read({ handle, key, method, args }) {
        checkMethod(method);
        return handle.get(key)[READ]?.(method, ...args);
      },
    },
  };
  return definitionOf(parts);
};
