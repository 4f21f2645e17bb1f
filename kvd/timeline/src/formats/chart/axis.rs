//! Chooses the range and the ticks of an axis.

/// A linear axis has at most this many intervals.
const INTERVALS_MAX: f64 = 6.0;

/// How an axis places its values.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Axis {
    /// From 0 to a round number.
    Linear,
    /// Over whole powers of ten.
    Logarithmic,
    /// Linear between these ticks, which are in ascending order and have their own labels.
    Labelled(&'static [(f64, &'static str)]),
}

/// An axis that is fitted to its values and its pixels.
pub(super) struct Scale {
    axis: Axis,
    /// Ascending. The first and the last are the ends of the axis.
    ticks: Vec<(f64, String)>,
    first_pixel: f64,
    pixels: f64,
}

impl Axis {
    pub(super) fn shows(self, value: f64) -> bool {
        match self {
            Axis::Linear => value.is_finite() && value >= 0.0,
            Axis::Logarithmic => value.is_finite() && value > 0.0,
            Axis::Labelled(ticks) => {
                ticks.iter().any(|it| it.0 <= value) && ticks.iter().any(|it| it.0 >= value)
            }
        }
    }

    /// `pixels` is negative for an axis that points up.
    pub(super) fn scale(
        self,
        values: impl Iterator<Item = f64> + Clone,
        first_pixel: f64,
        pixels: f64,
    ) -> Scale {
        let min = values.clone().reduce(f64::min).unwrap_or(1.0);
        let max = values.reduce(f64::max).unwrap_or(1.0);
        let ticks = match self {
            Axis::Linear => linear_ticks(max),
            Axis::Logarithmic => logarithmic_ticks(min, max),
            Axis::Labelled(ticks) => ticks.iter().map(|it| (it.0, it.1.to_owned())).collect(),
        };
        Scale {
            axis: self,
            ticks,
            first_pixel,
            pixels,
        }
    }
}

impl Scale {
    pub(super) fn pixel(&self, value: f64) -> f64 {
        let ends = [value, self.ticks[0].0, self.ticks[self.ticks.len() - 1].0];
        let [value, low, high] = match self.axis {
            Axis::Logarithmic => ends.map(f64::log10),
            Axis::Linear | Axis::Labelled(_) => ends,
        };
        self.first_pixel + self.pixels * (value - low) / (high - low).max(f64::MIN_POSITIVE)
    }

    /// The pixel and the label of each tick.
    pub(super) fn ticks(&self) -> impl Iterator<Item = (f64, &str)> {
        let ticks = self.ticks.iter();
        ticks.map(|(value, label)| (self.pixel(*value), label.as_str()))
    }
}

fn linear_ticks(max: f64) -> Vec<(f64, String)> {
    let max = if max > 0.0 { max } else { 1.0 };
    let power = 10_f64.powf((max / INTERVALS_MAX).log10().floor());
    let steps = [1.0, 2.0, 5.0].map(|factor| factor * power);
    let step = steps.into_iter().find(|step| max / step <= INTERVALS_MAX);
    let step = step.unwrap_or(10.0 * power);
    let places = 0..=(max / step).ceil() as u32;
    places.map(|place| tick(f64::from(place) * step)).collect()
}

fn logarithmic_ticks(min: f64, max: f64) -> Vec<(f64, String)> {
    let low = min.log10().floor() as i32;
    let high = (max.log10().ceil() as i32).max(low + 1);
    (low..=high).map(|power| tick(10_f64.powi(power))).collect()
}

/// A value with its label, such as `0.5`, `20k` or `10M`.
fn tick(value: f64) -> (f64, String) {
    let (number, suffix) = match value {
        1e6.. => (value / 1e6, "M"),
        1e3.. => (value / 1e3, "k"),
        _ => (value, ""),
    };
    let rounded = (number * 1e6).round() / 1e6;
    (value, format!("{rounded}{suffix}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(axis: Axis, values: &[f64]) -> String {
        let scale = axis.scale(values.iter().copied(), 0.0, 100.0);
        let labels: Vec<&str> = scale.ticks().map(|(_, label)| label).collect();
        labels.join(" ")
    }

    #[test]
    fn ticks_are_round_and_cover_the_values() {
        assert_eq!(labels(Axis::Linear, &[87_000.0]), "0 20k 40k 60k 80k 100k");
        assert_eq!(labels(Axis::Linear, &[0.25]), "0 0.05 0.1 0.15 0.2 0.25");
        assert_eq!(labels(Axis::Logarithmic, &[0.3, 40.0]), "0.1 1 10 100");
        assert_eq!(labels(Axis::Logarithmic, &[]), "1 10");
    }
}
