// The list of the features. No other file names one of them.

internal import ApusArrays
package import ApusCommands
internal import ApusJSON
package import ApusPersistence
internal import ApusSearch
internal import ApusSketches
internal import ApusTimeSeries
internal import ApusVectorSets

extension Feature {
    package static let all: [Feature] = [.arrays, .vectorSets, .json, .search, .dictionaries, .sketches, .timeSeries]

    package static var allValueTypes: [any StoredValue.Type] { all.flatMap { $0.valueTypes } }
    package static var allStateTypes: [any FeatureState.Type] { all.compactMap { $0.state } }
}
