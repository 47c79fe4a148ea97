// Finds elections in the members' roles over time.
/** @import { LaneObject } from "etcdscope/api" */

// A longer time without the role of any member is a gap in the observation, in seconds.
const GAP_SECONDS = 20;

/**
 * Returns a mark wherever a member becomes the leader. One that leads on after a gap does not.
 * @param {LaneObject[]} lanes
 */
export function elected(lanes) {
  const runs = lanes.flatMap((lane) => lane.runs.map((run, index) => ({ ...run, lane, before: lane.runs[index - 1] })));
  const leaderships = runs.filter((run) => run.role === "leader").sort((a, b) => a.begin - b.begin);
  return leaderships.flatMap(({ lane, begin, before }, index) => {
    const former = leaderships[index - 1];
    const isNew = (before && before.role !== "leader") || (former && former.lane !== lane);
    if (!isNew) return [];
    const wasObserved = runs.some((run) => run.begin < begin && run.end >= begin - GAP_SECONDS);
    const say = `${lane.name} was elected leader${wasObserved ? "" : " before this time, while the cluster was not observed"}`;
    return [{ id: `${lane.member} ${begin}`, at: begin, end: null, kind: "election", severity: "info", say }];
  });
}
