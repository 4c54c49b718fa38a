//! A line chart of latencies as SVG, with two logarithmic axes. The load generator's charts need a script,
//! which a Markdown page cannot run.
//!
//! The chart has no background, and its colours are legible on white and on black. An image cannot know the
//! theme of the page around it.

const WIDTH: f64 = 860.0;
const HEIGHT: f64 = 480.0;
/// The edges of the area with the lines. The legend is to the right of it.
const LEFT: f64 = 90.0;
const RIGHT: f64 = 660.0;
const TOP: f64 = 100.0;
const BOTTOM: f64 = 425.0;
const GREY: &str = "#767d86";
const COLOURS: [&str; 7] = ["#1f7fe0", "#12a0a8", "#9467e0", "#e0661a", "#3c9e35", "#d94a8c", "#b08c00"];

/// A chart.
pub struct Plot {
    pub title: String,
    /// Up to three lines below the title.
    pub notes: Vec<String>,
    pub x_title: &'static str,
    pub y_title: &'static str,
    /// The ticks of the x axis, with their labels. The axis goes from the smallest to the largest.
    pub x_ticks: Vec<(f64, String)>,
    pub series: Vec<Series>,
}

/// A line of the chart.
pub struct Series {
    pub name: String,
    pub is_dashed: bool,
    pub points: Vec<Point>,
}

pub struct Point {
    pub x: f64,
    /// The latency in microseconds.
    pub us: f64,
    pub is_hollow: bool,
}

/// A logarithmic axis: the exponents of ten at its ends, and their places in the image.
struct Axis {
    exponents: (f64, f64),
    pixels: (f64, f64),
}

impl Axis {
    /// An axis that has all these values. Without values, it has the value 1.
    fn around(values: impl Iterator<Item = f64>, pixels: (f64, f64)) -> Axis {
        let ends = values.map(|value| (value.log10(), value.log10()));
        let exponents = ends.reduce(|all, one| (all.0.min(one.0), all.1.max(one.1))).unwrap_or_default();
        Axis { exponents, pixels }
    }

    fn place(&self, value: f64) -> f64 {
        let (low, high) = self.exponents;
        let part = if low < high { (value.log10() - low) / (high - low) } else { 0.5 };
        (self.pixels.0 + part * (self.pixels.1 - self.pixels.0)).round()
    }
}

impl Plot {
    /// The text of the SVG file.
    pub fn svg(&self) -> String {
        let x = Axis::around(self.x_ticks.iter().map(|(x, _)| *x), (LEFT, RIGHT));
        let points = self.series.iter().flat_map(|series| &series.points);
        let mut y = Axis::around(points.map(|point| point.us), (BOTTOM, TOP));
        y.exponents = (y.exponents.0.floor(), y.exponents.1.ceil());

        let mut svg = format!(
            "<svg xmlns='http://www.w3.org/2000/svg' width='{WIDTH}' height='{HEIGHT}' viewBox='0 0 {WIDTH} {HEIGHT}' \
             font-family='sans-serif' font-size='13' fill='{GREY}'>\n"
        );
        svg += &text(10.0, 24.0, "font-size='17' font-weight='bold'", &self.title);
        for (row, note) in self.notes.iter().enumerate() {
            svg += &text(10.0, 46.0 + 17.0 * row as f64, "", note);
        }
        svg += &self.grid(&x, &y);
        for (row, (series, colour)) in self.series.iter().zip(COLOURS.iter().cycle()).enumerate() {
            svg += &series.svg(&x, &y, colour, TOP + 10.0 + 24.0 * row as f64);
        }
        svg + "</svg>\n"
    }

    /// The lines of the grid, their labels, and the titles of the axes.
    fn grid(&self, x: &Axis, y: &Axis) -> String {
        let line = |path: String| format!("<path d='{path}' stroke='{GREY}' stroke-opacity='0.3'/>\n");
        let mut svg = String::new();
        for (value, label) in &self.x_ticks {
            svg += &line(format!("M{} {TOP}V{BOTTOM}", x.place(*value)));
            svg += &text(x.place(*value), BOTTOM + 20.0, "text-anchor='middle'", label);
        }
        let (low, high) = (y.exponents.0 as i32, y.exponents.1 as i32);
        let decades =
            (low..high).flat_map(|exponent| [1.0, 2.0, 5.0].map(|step| step * 10f64.powi(exponent)));
        for us in decades.chain([10f64.powi(high)]) {
            let label = if us < 1e3 { format!("{us} µs") } else { format!("{} ms", us / 1e3) };
            svg += &line(format!("M{LEFT} {}H{RIGHT}", y.place(us)));
            svg += &text(LEFT - 8.0, y.place(us) + 4.0, "text-anchor='end'", &label);
        }
        svg += &text((LEFT + RIGHT) / 2.0, BOTTOM + 44.0, "text-anchor='middle'", self.x_title);
        svg + &text(-(TOP + BOTTOM) / 2.0, 20.0, "text-anchor='middle' transform='rotate(-90)'", self.y_title)
    }
}

impl Series {
    /// The SVG of the series: its line, its points, and its row of the legend.
    fn svg(&self, x: &Axis, y: &Axis, colour: &str, legend_y: f64) -> String {
        let dashes = if self.is_dashed { "6 4" } else { "none" };
        let stroke = format!("stroke='{colour}' stroke-width='2'");
        let line = |points: &str| {
            format!("<polyline points='{points}' fill='none' {stroke} stroke-dasharray='{dashes}'/>\n")
        };
        let place = |point: &Point| format!("{},{}", x.place(point.x), y.place(point.us));
        let mut svg = line(&self.points.iter().map(place).collect::<Vec<_>>().join(" "));
        for point in &self.points {
            let (x, y, fill) =
                (x.place(point.x), y.place(point.us), if point.is_hollow { "none" } else { colour });
            svg += &format!("<circle cx='{x}' cy='{y}' r='3.5' fill='{fill}' {stroke}/>\n");
        }
        svg += &line(&format!("{},{legend_y} {},{legend_y}", RIGHT + 18.0, RIGHT + 44.0));
        svg + &text(RIGHT + 50.0, legend_y + 4.0, &format!("fill='{colour}'"), &self.name)
    }
}

fn text(x: f64, y: f64, attributes: &str, words: &str) -> String {
    let words = words.replace('&', "&amp;").replace('<', "&lt;");
    format!("<text x='{x}' y='{y}' {attributes}>{words}</text>\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_power_of_ten_has_the_same_length() {
        let axis = Axis::around([1000.0, 10.0].into_iter(), (400.0, 0.0));
        assert_eq!([10.0, 100.0, 1000.0].map(|value| axis.place(value)), [400.0, 200.0, 0.0]);
    }

    #[test]
    fn a_single_value_is_in_the_middle() {
        assert_eq!(Axis::around([7.0].into_iter(), (0.0, 100.0)).place(7.0), 50.0);
    }

    #[test]
    fn a_name_is_not_read_as_markup() {
        assert!(text(0.0, 0.0, "", "<a> & b").contains(">&lt;a> &amp; b<"));
    }
}
