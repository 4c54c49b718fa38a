//! The order of the clusters that have used an address.

use super::*;
use crate::homes;
use crate::lineage::Lineage;
use crate::names::{self, PointName};
use crate::point::Point;

async fn point(objects: &Objects, home: u64, number: u64, time_ms: i64) {
    Point::default().write(objects, PointName { home, number, time_ms, is_exact: true }).await.unwrap();
}

fn times(lineage: &Lineage) -> Vec<i64> {
    lineage.points().map(|point| point.name.time_ms).collect()
}

#[test]
fn homes_are_ordered_by_their_successors_whatever_the_times_of_the_objects() {
    run_and_find(&["homes-by-time"], async |_, objects| {
        // The newest cluster has the earliest clock, and its objects were copied first. No home has a name.
        for (home, number, time_ms) in [(2, 1, 30), (2, 2, 10), (1, 1, 40), (3, 1, 50)] {
            point(&objects, home, number, time_ms).await;
        }
        homes::end(&objects, 3, 1).await.unwrap();
        let newest = |lineage: &Lineage| Vec::from_iter(lineage.newest().map(|home| home.id));
        let mut unordered = Lineage::read(&objects).await.unwrap();
        assert_eq!(newest(&unordered), [2, 1]);
        unordered.end_at(40);
        assert_eq!(times(&unordered), [50, 40]);

        homes::end(&objects, 1, 2).await.unwrap();
        let mut lineage = Lineage::read(&objects).await.unwrap();
        assert_eq!((times(&lineage), newest(&lineage)), (vec![50, 40, 30, 10], vec![2]));
        lineage.end_at(30);
        assert_eq!(times(&lineage), [50, 40, 30]);
        lineage.end_at(45);
        assert_eq!(times(&lineage), [40, 30]);
    });
}

#[test]
fn of_two_clusters_that_begin_at_once_one_gives_up_and_leaves_nothing() {
    run(None, async |bucket, objects| {
        let first = homes::create(&objects, "one", &[]).await.unwrap();
        assert!(
            homes::create(&objects, "two", &[]).await.unwrap_err().to_string().contains("at the same time")
        );
        assert_eq!(bucket.names(), [names::identity(first)]);
    });
}
