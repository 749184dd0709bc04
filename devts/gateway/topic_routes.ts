/** The route that publishes to a topic. Readers are watches: see `watch_routes.ts`. */
import { propertiesOf } from "@devts/node/internal";
import { PARSED_BY } from "../work/parsed_by.ts";
import { checkText } from "../work/attempts/checks.ts";
import { demand } from "./access.ts";
import type { ListedTopic } from "./definition.ts";
import { BusyError, Refusal } from "./errors.ts";
import type { Answer } from "./http.ts";
import { listed, type UserRequest } from "./request.ts";

/** Answers `POST /topics/NAME`. */
export async function publish(
  request: UserRequest,
  route: ListedTopic,
): Promise<Answer> {
  listed(route.publish);
  request.expect("POST");
  const { data, options, id } = await request.submission(
    route.data,
    ["key", "id"],
    ({ key }) => key === undefined || checkText("The key", key, 0),
  );
  await demand(
    "publish this message",
    route.publish,
    request.caller.user,
    data,
    options,
  );
  const key = typeof options.key === "string" ? options.key : undefined;
  const fields = { key, id, [PARSED_BY]: route.data };
  try {
    return request.json({
      position: await route.topic.publish(data, fields),
    });
  } catch (error) {
    if (propertiesOf(error).reason === "full") throw new BusyError(error);
    // The schema of the topic has refused the data, or it is too long.
    const isOfData = error instanceof TypeError || error instanceof RangeError;
    throw isOfData ? new Refusal(400, error.message.slice(0, 400)) : error;
  }
}
